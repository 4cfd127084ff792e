"""Finds the ServeActors of a member in this process. The way from a reference to its actor is private in Pykka."""

import gc

import pykka

from actcd.actors.serve.actor import ServeActor


def listeners_except(others):
    """Return the running ServeActors whose references are not in *others*."""
    started = set(pykka.ActorRegistry.get_by_class(ServeActor)) - others
    actors = [each for each in gc.get_objects() if type(each) is ServeActor]
    listeners = [each for each in actors if getattr(each, "actor_ref", None) in started]
    assert len(listeners) == len(started) > 0
    return listeners
