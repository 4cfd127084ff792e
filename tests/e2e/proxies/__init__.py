"""The gRPC proxy and the TCP gateway."""
