"""The base class of a sample in tools/hazard_samples.py."""


class Interpreted:
    """Is not compiled, like the base class of actors."""
