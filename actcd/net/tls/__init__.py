"""TLS: contexts, handshakes, certificates."""
