"""Finds the mutable objects that two actors can reach, other than through an address.

The member must run as plain Python, because compiled classes hide the names of their fields.
"""

import asyncio
import contextvars
import dataclasses
import gc
import re
import sys
import threading
import types
from array import array
from collections import deque
from contextlib import contextmanager
from enum import Enum
from functools import partial
from pathlib import PurePath
from random import SystemRandom

import pykka
from librt.vecs import vec

from actcd.core.value import Value
from actcd.extension import ExtensionActor, guard, page
from actcd.proto.rpc_pb2 import RangeRequest
from actcd.storage.plyvel import DB

VALUES = (int, float, str, bytes, type(None), range, Enum, PurePath, re.Pattern, SystemRandom, contextvars.Context)
CODE = (type, types.ModuleType, types.CodeType, types.FrameType, type(RangeRequest.DESCRIPTOR), type(DB.close))
ADDRESSES = (pykka.ActorRef, pykka.Actor, threading.Thread, asyncio.AbstractEventLoop)
MAILBOXES = ("LoopMailbox", "ThreadMailbox", "LoopDispatcher", "ThreadDispatcher")
HOLDERS = (
    tuple,
    frozenset,
    Value,
    partial,
    types.BuiltinFunctionType,
    types.CellType,
    types.FunctionType,
    types.MappingProxyType,
    types.MethodType,
)
"""These never change, but their parts may."""
CONTAINERS = (list, dict, set, deque, bytearray, array, vec)


def is_ours(thing):
    return type(thing).__module__.startswith("actcd.")


def fields(thing):
    slots = [name for kind in type(thing).__mro__ for name in getattr(kind, "__slots__", ())]
    slotted = {name: getattr(thing, name, None) for name in slots if not name.startswith("__")}
    return slotted | getattr(thing, "__dict__", {})


def is_mutable(thing):
    if isinstance(thing, HOLDERS):
        return False
    if dataclasses.is_dataclass(thing):
        return not thing.__dataclass_params__.frozen
    return not is_ours(thing) or bool(fields(thing))


def is_border(thing):
    is_globals = type(thing) is dict and "__spec__" in thing
    return is_globals or issubclass(type(thing), VALUES + CODE + ADDRESSES) or type(thing).__name__ in MAILBOXES


def parts(thing, place):
    """Return the objects that *thing* refers to, each with the nearest field or function that leads to it."""
    if isinstance(thing, types.FunctionType):
        kept = [*(thing.__closure__ or ()), *(thing.__defaults__ or ())]
        return [(part, thing.__qualname__) for part in kept]
    if isinstance(thing, partial):
        return [(part, place) for part in (thing.func, *thing.args, *thing.keywords.values())]
    if type(thing) in {dict, types.MappingProxyType}:
        return [(part, place) for part in (*thing, *thing.values())]
    if is_ours(thing) and isinstance(thing, tuple):
        return [(part, f"{type(thing).__name__}.{name}") for name, part in thing._asdict().items()]
    named = [(part, f"{type(thing).__name__}.{name}") for name, part in fields(thing).items()] if is_ours(thing) else []
    own_fields = getattr(thing, "__dict__", None) if is_ours(thing) else None
    return named + [(part, place) for part in gc.get_referents(thing) if part is not own_fields]


def reach(owner, is_end):
    """Return the objects below *owner* by id, each with its name. It lists an object that *is_end*, but not its parts.

    A container is named by the field that holds it, and any other object by its class.
    """
    found = {}
    todo = deque(parts(owner, type(owner).__name__))
    while todo:
        thing, place = todo.popleft()
        if id(thing) in found or is_border(thing):
            continue
        found[id(thing)] = (thing, place if isinstance(thing, CONTAINERS) else type(thing).__name__)
        if not is_end(thing):
            todo += parts(thing, place)
    return found


@contextmanager
def other_threads_paused():
    interval_s = sys.getswitchinterval()
    sys.setswitchinterval(1000)
    try:
        yield
    finally:
        sys.setswitchinterval(interval_s)


def reached_by(owners, is_end=lambda _thing: False):
    """Return each mutable object below *owners* by id: its name, and the classes of the owners that reach it."""
    found = {}
    for owner in owners:
        for key, (thing, name) in reach(owner, is_end).items():
            if is_mutable(thing):
                found.setdefault(key, (name, []))[1].append(type(owner).__name__)
    return found


def shared(owners, closed=()):
    """Return the outermost mutable objects that several *owners* reach, by name, each with the owners' classes.

    Objects of the classes named in *closed* are not entered.
    """

    def is_closed(thing):
        return type(thing).__name__ in closed

    with other_threads_paused():
        common = {key: each for key, each in reached_by(owners, is_closed).items() if len(each[1]) > 1}
        outermost = reached_by(owners, lambda thing: id(thing) in common or is_closed(thing))
    return dict(common[key] for key in common if key in outermost)


def owners_of(owners, names):
    """Return the classes of the *owners* that reach an object with one of these *names*, by whatever way."""
    with other_threads_paused():
        return {name: classes for name, classes in reached_by(owners).values() if name in names}


class Inspector(ExtensionActor):
    """Reports what the actors of its member share."""

    observes_calls = True

    def setup(self):
        self.node.follow("/", lambda _changes: None)

    @guard("/")
    def accept(self, _write):
        pass

    @page("/sharing", method="POST", public=True)
    def report(self, request):
        asked = request.json()
        gc.unfreeze()  # frozen objects are not listed
        actors = [each for each in gc.get_objects() if issubclass(type(each), pykka.Actor)]
        running = [each for each in actors if not each.actor_stopped.is_set()]
        return {
            "actors": [type(each).__name__ for each in running],
            "shared": shared(running, asked["closed"]),
            "owners": owners_of(running, asked["owned"]),
        }
