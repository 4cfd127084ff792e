"""Failpoints: gofail's terms and HTTP interface, and the places of the points."""

from __future__ import annotations

import re
import urllib.error
import urllib.request
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import APPLIED_INDEX
from actcd.core.mvcc.store import Store
from actcd.daemon.failpoints.http_server import serve
from actcd.daemon.failpoints.injection import with_failpoints
from actcd.daemon.failpoints.registry import NAMES, Failpoints
from actcd.daemon.failpoints.terms import Action, FailpointTermsError, Terms

if TYPE_CHECKING:
    from collections.abc import Iterator

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize(
    ("text", "acts"),
    [
        ("panic", ["panic"] * 4),
        ("1*panic", ["panic", None, None, None]),
        ("2*off->1*sleep(5)->print", ["off", "off", "sleep", "print"]),
        ("0.0%panic", [None] * 4),
        ("100.0%2*return(true)", ["return", "return", None, None]),
        ('return("hello")', ["return"] * 4),
    ],
)
def test_terms_take_turns(text: str, acts: list[str | None]) -> None:
    """As in gofail, the first term that may act does."""
    terms = Terms(text, Random(1))
    assert [act and act.name for act in (terms.take() for _ in range(4))] == acts
    assert terms.count == sum(act is not None for act in acts)


def test_a_sleep_is_in_milliseconds_or_has_a_unit() -> None:
    """Etcd's test suite uses both forms."""
    assert Terms("sleep(1500)", Random(1)).take() == Terms('sleep("1.5s")', Random(1)).take() == Action("sleep", 1.5)


@pytest.mark.parametrize("text", ["", "explode", "panic->", "sleep", 'sleep("soon")', "3panic", "panic panic"])
def test_an_invalid_term_is_rejected(text: str) -> None:
    """A test that injects a fault must not run without it."""
    with pytest.raises(FailpointTermsError):
        Terms(text, Random(1))


@pytest.fixture
def served() -> Iterator[tuple[Failpoints, str]]:
    points = Failpoints("raftBeforeSave=off;nowhere=panic")
    server = serve(points, "127.0.0.1:0")
    try:
        yield points, f"http://127.0.0.1:{server.server_address[1]}"
    finally:
        server.shutdown()
        server.server_close()


def ask(url: str, method: str = "GET", body: str | None = None) -> tuple[int, str]:
    request = urllib.request.Request(url, None if body is None else body.encode(), method=method)
    try:
        with urllib.request.urlopen(request, timeout=10.0) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()


def test_the_http_interface_is_gofails(served: tuple[Failpoints, str]) -> None:
    """Other test suites find the points in its list and set them by its methods."""
    points, url = served
    status, listed = ask(url + "/")
    assert status == 200
    assert [line.partition("=")[0] for line in listed.splitlines()] == sorted(NAMES)
    assert "raftBeforeSave=off\n" in listed
    assert ask(f"{url}/afterCommit", "PUT", "2*off") == (204, "")
    points.hit("afterCommit")
    assert ask(f"{url}/afterCommit") == (200, "2*off\n")
    assert ask(f"{url}/afterCommit/count") == (200, "1")
    assert ask(f"{url}/afterCommit", "DELETE") == (204, "")
    assert ask(f"{url}/afterCommit")[0] == 404
    assert ask(f"{url}/afterCommit", "DELETE")[0] == 400
    assert ask(f"{url}/failpoints", "PUT", "afterCommit=off;beforeCommit=print") == (204, "")
    assert points.all()["beforeCommit"] == "print"
    assert ask(f"{url}/nowhere", "PUT", "panic") == (
        400,
        "fail to set failpoint: failpoint: failpoint does not exist\n",
    )
    assert [ask(f"{url}/nowhere", method)[0] for method in ("GET", "DELETE")] == [404, 400]
    assert ask(f"{url}/afterCommit", "PUT", "explode")[0] == 400


class Passed(Failpoints):
    """Records the failpoints that are passed."""

    def __init__(self) -> None:
        super().__init__()
        self.names: list[str] = []

    def hit(self, *names: str) -> None:
        assert set(names) <= set(NAMES), names
        self.names += names

    def take(self) -> list[str]:
        names, self.names = self.names, []
        return names


def test_writes_to_the_store_pass_the_failpoints_of_their_purpose() -> None:
    """The points of a compaction and of a replaced store lie before and after the writes that belong to them."""
    points = Passed()
    store = Store.open(with_failpoints(MemoryBackend(), points))
    for index in range(1, 4):
        transaction = store.transaction()
        transaction.put(b"k", b"%d" % index)
        transaction.end()
        store.advance(index, 1)
        store.flush()
    assert points.take() == ["beforeCommit", "afterCommit"] * 3
    store.begin_compaction(store.revision)
    store.flush(sync=True)
    scheduled = ["compactBeforeCommitScheduledCompact", "compactAfterCommitScheduledCompact"]
    assert points.take() == [*scheduled, "storeBeforeSync", "storeAfterSync"]
    assert not store.compaction_step(1)
    store.flush()
    assert points.take() == ["compactBeforeCommitBatch", "compactAfterCommitBatch"]
    assert store.compaction_step(10)
    store.flush()
    assert points.take() == [
        "compactBeforeSetFinishedCompact",
        "compactBeforeCommitBatch",
        "compactAfterSetFinishedCompact",
        "compactAfterCommitBatch",
    ]
    store.backend.compact()
    store.backend.sync()
    assert points.take() == ["defragBeforeCopy", "defragBeforeRename", "storeBeforeSync", "storeAfterSync"]
    for changes in ([(APPLIED_INDEX, None)], [(b"r", None)], [(APPLIED_INDEX, b"7")], [(b"c", b"")]):
        store.backend.write(changes)
    write = ["installBeforeWrite", "installAfterWrite"]
    assert points.take() == ["raftBeforeApplySnap", *write, "applyBeforeOpenSnapshot", *write * 3]
    Store.open(store.backend)
    store.backend.write([(APPLIED_INDEX, b"8")])
    assert points.take() == ["raftAfterApplySnap", "beforeCommit", "afterCommit"]


def test_every_point_has_its_place_in_the_docs() -> None:
    """Authors of test suites find the points there."""
    rows = [line for line in (ROOT / "docs/internals/failpoints.md").read_text().splitlines() if line.startswith("| `")]
    assert sorted(name for row in rows for name in re.findall(r"`(\w+)`", row.split("|")[1])) == sorted(NAMES)
