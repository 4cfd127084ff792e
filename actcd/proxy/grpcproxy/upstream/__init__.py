"""The gRPC proxy's connections to the members."""
