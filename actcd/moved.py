"""Modules under their former names, for programs that still import those."""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Sequence
    from types import ModuleType

FORMER: Final = tuple(f"actcd.daemon.{folder}" for folder in ("client", "commands", "data", "tools"))
"""Packages that are now in ``actcd.cli``."""

MOVED: Final = {
    "actcd.cli.client.archive": "actcd.cli.archive",
    "actcd.core.apply.alarm_entry": "actcd.core.apply.applier",
    "actcd.core.raft.status": "actcd.actors.serving.queries",
    "actcd.daemon.moved": "actcd.moved",
    "actcd.extensions.console.archives": "actcd.extensions.console.history",
    "actcd.net.tls.trust": "actcd.net.tls.context",
}
"""Former modules, and the modules that now contain their names."""


class MovedModules:
    """An import hook that returns the present module instead of a second copy."""

    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:  # noqa: ARG004 - Python's interface
        return ModuleSpec(name, MovedModules) if name in MOVED or name.startswith(FORMER) else None  # type: ignore[arg-type]  # by its methods

    @staticmethod
    def create_module(spec: ModuleSpec) -> None:
        """Let Python create an empty module, which `exec_module` replaces."""

    @staticmethod
    def exec_module(module: ModuleType) -> None:
        name = module.__name__
        sys.modules[name] = import_module(MOVED.get(name) or name.replace("daemon", "cli", 1))
