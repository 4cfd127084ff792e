"""Leasing: keys that the gRPC proxy owns for some time, so that it can answer reads of them."""
