"""The message that configures the ExtensionSupervisor.

It is apart from extension_supervisor.py, because it names the classes of extensions, which send those messages.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.actors.extensions.spec import ExtensionSpec
    from actcd.actors.runtime.address import AnyDelivery


class Configure(NamedTuple):
    """Run these extensions, by their numbers: start new ones, restart changed ones, and stop all others."""

    kinds: Mapping[int, ExtensionSpec]
    announcements: Sequence[AnyDelivery] = ()
    """Messages that announce the new guards to the listeners. They are sent before any verdict of these guards, because
    a number can pass to another extension."""
