"""Plyvel, the binding of LevelDB, under a single name.

pyproject.toml selects the build. Python 3.14 uses plyvel-next: the same library, maintained by others, in a module
with another name.
"""

try:
    from plyvel import DB, CorruptionError, Error, IOError  # noqa: A004 - its name for LevelDB's input and output errors
except ModuleNotFoundError:
    from plyvel_next import DB, CorruptionError, Error, IOError  # noqa: A004

__all__ = ["DB", "CorruptionError", "Error", "IOError"]
