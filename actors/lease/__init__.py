"""LeaseActor (actor.py) and its parts."""

from actcd.moved import names_of_actor

__getattr__ = names_of_actor(__name__)
