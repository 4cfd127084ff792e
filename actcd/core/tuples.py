"""Fast creation of named tuples, for code that runs for every put.

The constructor of a NamedTuple is a generated Python function, even in compiled modules, and takes most of the time.
make_tuple needs all fields in their order, which mypy does not check.
"""

from __future__ import annotations

from typing import Final

make_tuple: Final = tuple.__new__
"""``make_tuple(Kind, (first, second))`` is ``Kind(first, second)``."""
