"""The second engine: gRPC served by the grpcio package."""
