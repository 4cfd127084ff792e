"""Work on the whole store: compaction, hashes, checks and repairs."""
