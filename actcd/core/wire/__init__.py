"""Protobuf's encoding, written and read by hand where the library would take too long."""
