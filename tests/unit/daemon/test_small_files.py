"""The small files of a data directory, such as marks and ids, after a power loss. Each writer of one has a row."""

from pathlib import Path

import pytest
import structlog

from actcd.core.seats.listed import Seat
from actcd.daemon.bootstrap.diverged import mark_diverged, unmark_diverged
from actcd.daemon.bootstrap.history_id import stored_history_id
from actcd.daemon.bootstrap.kept_history import KeptHistory
from actcd.daemon.bootstrap.restored_revision import record_forced_revision, record_restored_revision
from actcd.daemon.seats.folder import KEPT_STATES, Ids, SeatFolder
from actcd.daemon.tls.self_signed import self_signed
from actcd.files.filesystem import DISK
from tests.support.crash_points import Moments
from tests.support.linux import needs_linux

pytestmark = needs_linux

OLD, NEW = 1111, 2222
WRITERS = {
    **{state.value: lambda seat, number, state=state: seat.mark(state, f"reason {number}") for state in KEPT_STATES},
    **{kind.value: lambda seat, number, kind=kind: seat.keep(kind, number) for kind in Ids},
    "source": lambda seat, number: seat.keep_source(f"backup {number}"),
    "seat": lambda seat, number: seat.keep_seat(Seat("a", f"http://a:{number}")),
    "earlier": lambda seat, number: seat.name_aside(Path(str(number))),
    "diverged": lambda seat, _: mark_diverged(seat.member, DISK),
    "restored revision": lambda seat, number: record_restored_revision(DISK, seat.path, number),
    "forced revision": lambda seat, number: record_forced_revision(DISK, seat.path, number),
    "kept history": lambda seat, number: KeptHistory(str(seat.path)).record(is_kept=number == OLD),
    "history id": lambda seat, _: stored_history_id(seat.path),
    "certificate": lambda seat, _: self_signed(seat.path / "fixtures/peer", ["a"], 1, structlog.get_logger()),
}
MAY_BE_TORN = {"member/keeps-history", "member/restored-revision", "member/forced-revision"}
"""A torn record keeps the history. The revisions are written before a restore or a forced start takes effect."""


def files_of(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.fixture
def seat(tmp_path):
    seat = SeatFolder(tmp_path / "data")
    seat.member.mkdir(parents=True)
    return seat


@pytest.fixture
def remains_of(seat, monkeypatch):
    """Return a function that makes a change, and checks that all files are durable when it has returned.

    It returns the files that a crash during the change may leave.
    """

    def remains_of(change):
        before, seen = files_of(seat.path), []
        moments = Moments(seat.path, lambda _moment, left: seen.append(files_of(left)), monkeypatch)
        change()
        during, after = seen.copy(), files_of(seat.path)
        moments.end()
        assert after != before
        assert all(files == after for files in seen[len(during) :])
        return during

    return remains_of


@pytest.mark.parametrize("name", WRITERS)
def test_a_new_file_is_durable(name, seat, remains_of):
    remains_of(lambda: WRITERS[name](seat, NEW))


@pytest.mark.parametrize("name", sorted(WRITERS.keys() - {"diverged", "history id", "certificate"}))
def test_a_replaced_file_is_durable_and_always_has_its_old_or_new_content(name, seat, remains_of):
    WRITERS[name](seat, OLD)
    [(path, old)] = files_of(seat.path).items()
    during = remains_of(lambda: WRITERS[name](seat, NEW))
    assert list(files_of(seat.path)) == [path]
    assert path in MAY_BE_TORN or {files.get(path) for files in during} <= {old, files_of(seat.path)[path]}


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda seat: unmark_diverged(seat.member, DISK), id="unmark"),
        pytest.param(lambda seat: seat.forget(Ids.RESTORED), id="forget"),
        pytest.param(lambda seat: seat.move_aside(0.0), id="move aside"),
    ],
)
def test_the_removal_or_move_of_files_is_durable(change, seat, remains_of):
    for write in WRITERS.values():
        write(seat, OLD)
    remains_of(lambda: change(seat))


def test_no_mark_of_lost_data_returns_beside_the_data_that_replaces_it(seat, monkeypatch):
    """The seat would move its new data aside."""
    WRITERS["damaged"](seat, OLD)
    (SeatFolder(seat.recovered).member / "db").mkdir(parents=True)
    seen = set()

    def start(_moment, left):
        after = SeatFolder(left)
        if after.recovered.exists():
            after.install_recovered(0.0)
        seen.add((after.has_data, *files_of(after.member)))

    moments = Moments(seat.path, start, monkeypatch)
    seat.install_recovered(0.0)
    moments.end()
    assert seen == {(True,)}
