"""The protection against overload, in clusters whose writes take virtual time to apply."""
