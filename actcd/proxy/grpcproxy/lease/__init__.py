"""Lease renewals in the gRPC proxy."""
