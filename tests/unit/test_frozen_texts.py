"""Texts that one process stores or sends, and that another release compares. Never edit those in this file."""

from pathlib import Path

import pytest

from actcd.client.errors import Next, what_next
from actcd.client.outcome import Outcome
from actcd.core import errors, extension_life_cycle
from actcd.core.seats.cause import Cause
from actcd.core.seats.report import State, decode_answer, encode_report
from actcd.daemon.bootstrap.diverged import expect_not_diverged, mark_diverged
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.seats.folder import SeatFolder
from actcd.files.filesystem import PosixFileSystem
from actcd.net.rafthttp.headers import CLUSTER_ID_MISMATCH, SENDER_NOT_FOUND
from actcd.services.http.peer_requests import promote_outcome, promote_refusal
from tests.support.memory_filesystem import MemoryFileSystem
from tests.unit.core.seats.scene import Scene

NOTES = {
    Cause.DIVERGED: (
        "it has committed entries that the other members have lost, and may have the only copy of those writes"
    ),
    Cause.REPLACED: "a restore has replaced its cluster",
}


@pytest.mark.parametrize("cause", [*Cause, None])
def test_a_reported_note_has_its_cause(cause):
    report = Scene().answers["a"]._replace(note=NOTES[cause] if cause else "a restore")
    assert decode_answer(200, encode_report(report)).cause is cause


def test_the_states_of_seats_and_extensions_keep_their_names():
    assert [each.value for each in State] == ["empty", "member", "damaged", "removed", "superseded", "held", "starting"]
    assert extension_life_cycle.State.RUNNING.value == "running"


@pytest.mark.parametrize("by_seat", [False, True])
def test_the_mark_of_a_diverged_member_keeps_its_bytes_and_prevents_the_start(tmp_path, by_seat):
    folder = SeatFolder(tmp_path)
    folder.member.mkdir()
    folder.mark(State.SUPERSEDED, NOTES[Cause.REPLACED])
    with pytest.raises(BootstrapError, match="with the list members again"):
        expect_not_diverged(folder.member, PosixFileSystem())
    if by_seat:
        folder.mark(State.SUPERSEDED, Cause.DIVERGED.value)
    else:
        mark_diverged(folder.member, PosixFileSystem())
    assert {it.name: it.read_text() for it in folder.member.iterdir()} == {"superseded": NOTES[Cause.DIVERGED] + "\n"}
    assert folder.reason_for(State.SUPERSEDED) == NOTES[Cause.DIVERGED]
    with pytest.raises(BootstrapError, match="keeps this member stopped"):
        expect_not_diverged(folder.member, PosixFileSystem())


def test_a_seat_takes_an_empty_mark_for_that_of_diverged_data(tmp_path):
    """With another cause, it could move the only copy of some writes aside."""
    folder = SeatFolder(tmp_path)
    folder.member.mkdir()
    (folder.member / "superseded").touch()
    assert folder.reason_for(State.SUPERSEDED) == NOTES[Cause.DIVERGED]


def test_a_mark_outlasts_a_second_write_on_a_full_disk_and_a_crash():
    fs, member = MemoryFileSystem(), Path("/member")
    fs.make_folder(member)
    mark_diverged(member, fs)
    fs.capacity_bytes = fs.used_bytes()
    mark_diverged(member, fs)
    assert fs.list(member) == ["superseded"]
    fs.crash()
    with pytest.raises(BootstrapError):
        expect_not_diverged(member, fs)


@pytest.mark.parametrize(
    ("error", "status", "text"),
    [
        (errors.MemberNotFound, 404, "membership: ID not found"),
        (errors.MemberNotLearner, 412, "membership: can only promote a learner member"),
        (errors.LearnerNotReady, 412, "etcdserver: can only promote a learner member which is in sync with leader"),
    ],
)
def test_a_refused_promotion_has_etcds_text(error, status, text):
    assert promote_refusal(error()) == (status, text)
    assert isinstance(promote_outcome(status, text.encode()), error)


def test_other_refusals_between_members_have_etcds_texts():
    assert (CLUSTER_ID_MISMATCH, SENDER_NOT_FOUND) == ("cluster ID mismatch", "error sender not found")
    assert errors.Compacted.text == "etcdserver: mvcc: required revision has been compacted"
    assert errors.FutureRevision.text == "etcdserver: mvcc: required revision is a future revision"


def test_the_client_leaves_a_member_that_is_behind():
    assert errors.MemberBehind.text == "etcdserver: member is behind its cluster"
    assert what_next(Outcome(14, errors.MemberBehind.text), repeatable=False, has_user=False) is Next.ASK_ANOTHER
