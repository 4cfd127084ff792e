"""Authentication, permissions, TLS and secrets."""
