"""The key index: the only description of the store's keys. It is in memory, and is derived from the records."""
