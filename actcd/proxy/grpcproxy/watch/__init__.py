"""Watchers in the gRPC proxy, which share watchers at the members."""
