"""Test support: nodes and clusters with faults on demand, and a pytest plugin (docs/testing.md).

The names in this package are stable across versions.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from actcd.testing.cluster import Cluster
    from actcd.testing.extensions import ExtensionError
    from actcd.testing.fault import Fault, UnsupportedError
    from actcd.testing.node import Node
    from actcd.testing.process_node import ProcessNode
    from actcd.testing.record import History, UndecidedError
    from actcd.testing.store import Change

__all__ = [
    "Change",
    "Cluster",
    "ExtensionError",
    "Fault",
    "History",
    "Node",
    "ProcessNode",
    "UndecidedError",
    "UnsupportedError",
]

_MODULES = {
    "Change": "store",
    "Cluster": "cluster",
    "ExtensionError": "extensions",
    "Fault": "fault",
    "History": "record",
    "Node": "node",
    "ProcessNode": "process_node",
    "UndecidedError": "record",
    "UnsupportedError": "fault",
}


def __getattr__(name: str) -> object:
    """Import a class on first use, because pytest imports this package in every run wherever it is installed."""
    if name in _MODULES:
        return getattr(import_module(f"actcd.testing.{_MODULES[name]}"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
