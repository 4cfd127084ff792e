"""Data on disks: crashes, damage, lack of space, and upkeep."""
