"""The watches of the gRPC proxy, between models of members and clients."""
