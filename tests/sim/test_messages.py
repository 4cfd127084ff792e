"""Messages are values: they carry no function, and nothing that their sender still uses."""

import dataclasses
import re
from copy import copy
from enum import Enum
from functools import partial
from importlib import import_module
from pathlib import Path

import pytest

from actcd.actors.messages.apply import ObserveView
from actcd.actors.messages.common import Reply
from actcd.actors.messages.worker import Work
from actcd.actors.runtime.actor import NodeActor
from actcd.core.errors import EtcdError
from actcd.core.mvcc.view import View
from actcd.core.mvcc.watch.event import ManyEvents
from actcd.core.value import Value
from tests.sim.cluster import run
from tests.sim.host import SimInbox
from tests.support.entries import make_applier

MESSAGES = Path(import_module("actcd.actors.messages").__file__ or "").parent
FORBIDDEN = re.compile(r"\b(Callable|Call|Stream|HttpResponder|Routes|Future|(?<!Question\[)(Applier|RaftNode))\b")
SEED = 5
"""Three members with watches, leases and snapshots."""

COPIES = {"Cluster", "SortedKeys", "chain"}
"""Objects that a question makes for its reply."""
CONSTANTS = {"AuthRules", "Config", "StoredEvents"}
"""Objects that never change, except for what they compute on first use."""


class Inspector:
    """Finds the parts of messages that are not values."""

    def __init__(self):
        self._faults = set()
        self._containers = {}
        """Each list, dictionary and set that was sent, by id: itself, its content then, and its message's name."""

    def inspect(self, message):
        if isinstance(message, Work):  # a job owns its arguments, but must not be a part of its sender
            job = message.job
            while isinstance(job, partial):
                job = job.func
            if isinstance(getattr(job, "__self__", None), NodeActor):
                self._faults.add(f"Work: {job.__qualname__}")
        else:
            self._walk(message, type(message).__name__)

    def faults(self):
        changed = {f"{name}: changed later" for now, then, name in self._containers.values() if now != then}
        return sorted(self._faults | changed)

    def _walk(self, value, name):
        if isinstance(value, list | dict | set) and not any(map(_keeps_a_view, value)):
            self._containers.setdefault(id(value), (value, copy(value), name))
        if isinstance(value, tuple | list | set | frozenset | dict):
            for part in value.items() if isinstance(value, dict) else value:
                self._walk(part, name)
        elif dataclasses.is_dataclass(value) and value.__dataclass_params__.frozen:
            self._walk(tuple(getattr(value, field.name) for field in dataclasses.fields(value)), name)
        elif isinstance(value, Value):
            self._walk(value.fields(), name)
        elif isinstance(value, View):
            if not value.reader.is_pinned:
                self._faults.add(f"{name}: a view that is not pinned")
        elif not _is_value(value):
            self._faults.add(f"{name}: {type(value).__name__}")


def _keeps_a_view(part):
    """The simulation checks at its end that no view is open."""
    return isinstance(getattr(part, "events", None), ManyEvents)


def _is_value(value):
    is_address = hasattr(value, "tell")
    is_plain = value is None or isinstance(value, int | float | str | bytes | Enum | EtcdError)
    is_empty = getattr(value, "__dict__", None) == {} and not callable(value)
    return is_plain or is_address or is_empty or type(value).__name__ in COPIES | CONSTANTS


def test_only_the_job_of_a_worker_is_declared_as_a_function_or_as_state_of_an_actor():
    declared = [
        f"{kind.__name__}.{field}"
        for path in sorted(MESSAGES.glob("[a-z]*.py"))
        for kind in vars(import_module(f"actcd.actors.messages.{path.stem}")).values()
        if hasattr(kind, "_fields") and kind.__module__.endswith(f".{path.stem}")
        for field, annotation in kind.__new__.__annotations__.items()
        if FORBIDDEN.search(str(annotation))
    ]
    assert declared == ["Work.job"]


def test_a_cluster_with_a_thread_for_each_actor_keeps_its_guarantees_and_sends_only_values(monkeypatch):
    inspector, put = Inspector(), SimInbox.put

    def inspected_put(inbox, envelope):
        inspector.inspect(envelope.message)
        put(inbox, envelope)

    monkeypatch.setenv("ACTCD_TEST_DISPATCHER", "threads")
    monkeypatch.setattr(SimInbox, "put", inspected_put)
    assert (run(SEED).failure or None, inspector.faults()) == (None, [])


@pytest.mark.parametrize(
    ("make", "fault"),
    [
        (lambda: Reply(0, [lambda: None]), "Reply: function"),
        (lambda: Reply(0, make_applier()), "Reply: Applier"),
        (lambda: Reply(0, make_applier().store.view()), "Reply: a view that is not pinned"),
        (lambda: ObserveView(print), "ObserveView: builtin_function_or_method"),
    ],
)
def test_a_message_that_is_no_value_is_found(make, fault):
    inspector = Inspector()
    inspector.inspect(make())
    assert inspector.faults() == [fault]


def test_a_list_that_changes_after_it_was_sent_is_found():
    inspector, kept = Inspector(), [1]
    inspector.inspect(Reply(0, kept))
    kept.append(2)
    assert inspector.faults() == ["Reply: changed later"]
