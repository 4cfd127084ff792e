"""Continuous backups, and restores from them."""
