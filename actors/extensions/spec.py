"""ExtensionSpec: what the supervisor needs to run an extension."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from actcd.actors.extensions.declarations import Declared

if TYPE_CHECKING:
    from actcd.actors.extensions.constructors import Constructor
    from actcd.actors.extensions.info import ExtensionInfo


@dataclass(frozen=True, slots=True)
class ExtensionSpec:
    """A configured extension."""

    info: ExtensionInfo
    make: Constructor
    actor: str
    """The actor's name as in the configuration."""
    observes: bool
    declared: Declared = field(default_factory=Declared)
    leader_only: bool = False
    runs_on_learners: bool = False
