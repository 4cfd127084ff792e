"""The segments of an archive and their names (docs/internals/archive-format.md)."""
