"""Watches: the events of revisions, the watchers that they match, and the messages that deliver them."""
