"""The manual's generated reference, and the hooks that build its site."""
