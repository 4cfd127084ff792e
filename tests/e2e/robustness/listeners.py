"""Finds the ServeActors of a member in this process. The way from a reference to its actor is private in Pykka."""

import gc

from actcd.actors.serve.actor import ServeActor


def listeners_of(node):
    started = {ref for ref in node._host._refs if ref.actor_class is ServeActor}
    actors = [each for each in gc.get_objects() if type(each) is ServeActor]
    listeners = [each for each in actors if getattr(each, "actor_ref", None) in started]
    assert len(listeners) == len(started) > 0
    return listeners
