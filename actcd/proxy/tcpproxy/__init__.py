"""The TCP gateway."""
