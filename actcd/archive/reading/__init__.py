"""Reading, verifying and restoring the states of an archive."""

from actcd.moved import names_of_module

__getattr__ = names_of_module(__name__, "archive")
