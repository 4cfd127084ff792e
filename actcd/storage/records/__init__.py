"""The records of all changes, in append-only files."""
