"""The rendezvous backend of ``torchrun --rdzv-backend actcd``, for any etcd v3 (docs/torchrun.md).

PyTorch loads this module while it is itself being imported, so torch is imported only when the backend is used.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable


def handler_factory() -> Callable[[Any], Any]:
    """Return the function that creates handlers.  The entry point in the group ``torchrun.handlers``."""
    return _create_handler


def _create_handler(parameters: Any) -> Any:
    from actcd.client.torchrun.backend import create_handler

    return create_handler(parameters)
