"""Files that survive a crash: syncs, locks, free space, and deletion that does not delay syncs. Knows no format."""
