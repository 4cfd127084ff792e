"""Readable raft scenarios with recorded output."""
