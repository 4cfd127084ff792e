"""WalActor (actor.py) and its parts."""

from actcd.moved import names_of_module

__getattr__ = names_of_module(__name__, "actor")
