"""The names of ``actcd.client``, also where Python reads no .pth files, as after ``pip install --target``."""

from __future__ import annotations

import sys
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

_LIB = str(Path(__file__).with_name("lib"))
if _LIB not in sys.path:
    sys.path.append(_LIB)

if TYPE_CHECKING:
    from actcd.client import *  # noqa: F403 - the same names
else:
    __all__ = import_module("actcd.client").__all__

    def __getattr__(name: str) -> object:
        return getattr(import_module("actcd.client"), name)
