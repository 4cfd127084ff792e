"""The command `actcd cert`: a certificate authority for a cluster and its users."""
