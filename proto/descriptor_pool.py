"""The descriptor pool of actcd's protocol buffers.

actcd has a pool of its own, because a pool cannot contain two files that describe the same message, and every etcd
client has such files.
"""

from __future__ import annotations

from importlib.util import find_spec, module_from_spec
from typing import TYPE_CHECKING, Any, Final

from google.protobuf import descriptor_pool
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.symbol_database import SymbolDatabase

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import ModuleType

_POOL: Final = DescriptorPool()  # type: ignore[no-untyped-call]  # protobuf has no types for it


def _own_builder() -> ModuleType:
    """Return a copy of protobuf's builder of message classes that registers them in actcd's pool.

    Without protobuf's C code, which old etcd clients do not support, the original builder registers them in the shared
    pool.
    """
    found = find_spec("google.protobuf.internal.builder")
    assert found is not None, "generated modules need it"
    assert found.loader is not None, found
    made: Any = module_from_spec(found)
    found.loader.exec_module(made)
    own: Any = SymbolDatabase(pool=_POOL)  # type: ignore[no-untyped-call]  # as above
    vars(made)["_sym_db"] = own
    module: ModuleType = made
    return module


builder: Final = _own_builder()


def Default() -> DescriptorPool:  # noqa: N802 - the name that generated modules call
    """Return actcd's pool.  Generated modules call this."""
    return _POOL


def find[Found](look_up: Callable[[DescriptorPool], Found]) -> Found:
    """Return the result of *look_up* in actcd's pool, or else in the shared one.

    The shared pool has gRPC's own services, and extensions'.  Raises KeyError if neither pool has it.
    """
    try:
        return look_up(_POOL)
    except KeyError:
        return look_up(descriptor_pool.Default())
