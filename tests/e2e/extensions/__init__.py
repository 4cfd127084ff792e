"""The interface of extensions, in real members."""
