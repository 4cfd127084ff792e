"""A seeded simulation of the whole archive: the real writers and readers on one thread, in virtual time."""
