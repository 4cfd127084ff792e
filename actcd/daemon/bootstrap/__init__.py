"""Loads or creates the data of a member before its actors start: data directory, log, store and cluster."""
