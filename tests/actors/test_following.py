"""The handler of a followed prefix gets each revision in order, and again after it has failed."""

from random import Random
from threading import Event
from types import SimpleNamespace

import pytest
import structlog

from actcd.actors.extensions.following import Follower
from actcd.actors.extensions.health import Health
from actcd.actors.messages.extension import WatchUpdate
from actcd.proto.rpc_pb2 import WatchResponse
from tests.support.fakes import FakeClock, FakeMailbox

REVISIONS = (2, 3, 7)


class Node:
    """A store that is at revision 1 for the first reload, and then has a put at each of REVISIONS."""

    def __init__(self):
        self.links = SimpleNamespace(client=SimpleNamespace(revision=lambda: 1))
        self.stopping, self.logger = Event(), structlog.get_logger()
        self.health = Health(FakeClock(), 1, FakeMailbox())
        self.followers, self.due = [], []

    def later(self, _delay_s, job):
        self.due.append(job.run)

    def watch(self, key, _range_end, start_revision, prev_kv):
        events = [{"kv": {"key": key, "mod_revision": each}} for each in REVISIONS if each >= start_revision]
        self.due.append(lambda: self.followers[0].take(WatchUpdate(1, WatchResponse(events=events))))
        return 1

    def every(self, _interval_s, _work):
        pass

    def close(self, _token):
        pass


@pytest.mark.parametrize("failing", REVISIONS)
def test_only_the_revision_whose_handler_has_failed_is_repeated(failing):
    node, seen = Node(), []

    def handle(changes):
        seen.append(changes.revision)
        if changes.revision == failing and seen.count(failing) == 1:
            raise OSError("the receiver is down")

    info = SimpleNamespace(random=Random(1), clock=FakeClock())
    Follower(node, info, "/apps/", handle, None, reload_keys=False, previous=False)
    while node.due:
        node.due.pop(0)()
    assert seen == sorted([1, *REVISIONS, failing])
