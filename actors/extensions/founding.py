"""The arguments of ExtensionActor.before_founding, by which an extension can refuse an empty start, or supply data."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    import structlog


class FoundingRefused(Exception):
    """The member must not start. The text is for the operator."""


class EmptyStartRefused(FoundingRefused):
    """The member must not start empty, but a later extension may still supply data."""


class Founding(NamedTuple):
    """A member without data that is about to bootstrap a cluster."""

    member_count: int
    """The size of the new cluster."""
    restore_flags: Sequence[str]
    """The flags of `actcd snapshot restore` that describe this member, without its directories."""
    data_dir: Path
    """The member's own, for messages."""
    new_data_dir: Path
    """Does not exist yet, like *new_wal_dir*. The member starts from the data that an extension restores to them."""
    new_wal_dir: Path
    given_up: Callable[[], bool]
    """Returns whether the member was asked to stop."""
    logger: structlog.stdlib.BoundLogger
    follows_list: bool = False
    """Whether it is a seat of the list `members`."""
    member_names: Sequence[str] = ()
    """The names of all members of the new cluster."""
    backups_elsewhere: Sequence[str] = ()
    """With the list `members`: each `local_backup` of the other seats, as NAME:PATH."""
