"""Snapshots, and recovery from the loss of members."""
