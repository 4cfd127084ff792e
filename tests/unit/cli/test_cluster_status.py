"""What `actcd cluster status` says beside the members: silent seats, the archive, extensions and certificates."""

import time

import pytest

from actcd.archive.writing.options import Status
from actcd.cli.cluster.showing import status_text
from actcd.core.expiry import Expiry
from actcd.core.metrics import Sample
from actcd.core.seats.backup import archive_states
from actcd.core.seats.extension_digests import ExtensionDigest
from actcd.core.seats.failing_extensions import FailingExtension
from actcd.core.seats.report import LogPosition, decode_answer, encode_report
from actcd.core.seats.status import status, why_not_stop
from tests.unit.core.seats.scene import SILENT, Scene


def shown_with(**fields):
    scene = Scene()
    scene.change("abc", process_id=1)
    scene.answers["b"] = decode_answer(200, encode_report(scene.answers["b"]._replace(**fields)))
    return status_text(status(scene.survey, None))


@pytest.mark.parametrize(
    ("writer", "text"),
    [
        (Status(writing=True, lag_s=0.7), "is 1 s behind, and b writes it"),
        (Status(writing=True, lag_s=90), "lacks the changes of the last 90 s"),
        (Status(writing=True, needs_choice=True), "restores this cluster only with --timeline"),
        (Status(failing_count=1), "has errors on b"),
        (Status(failing_count=1, lag_s=float("inf")), "has errors on b"),
        (Status(), "has no writer"),
    ],
)
def test_a_cluster_is_complete_only_with_a_working_archive(writer, text):
    shown = shown_with(archives=archive_states(Sample(*each, ("/backup",)) for each in writer.metrics()))
    assert f"archive /backup {text}" in shown
    assert ("complete" in shown) == ("writes it" in text)


@pytest.mark.parametrize(
    ("state", "fault"),
    [
        ("backing off", "does not run"),
        ("running", "has crashed recently"),
        ("hanging", "hangs"),
        ("erroring", "keeps failing at its work"),
    ],
)
def test_a_cluster_is_not_complete_with_a_failing_extension(state, fault):
    shown = shown_with(failing_extensions=(FailingExtension("AuditActor", state, 3),))
    assert f"The extension AuditActor of b {fault} (state: {state}, restarts: 3)." in shown
    assert "complete" not in shown


@pytest.mark.parametrize(
    ("days", "left", "warns"), [(365, 15, False), (365, 13, True), (1, 0.3, False), (1, 0.1, True)]
)
def test_a_short_lived_certificate_gets_a_short_notice(days, left, warns):
    until_s = int(time.time() + left * 86_400)
    shown = shown_with(certificates=(Expiry("cert-file", until_s - days * 86_400, until_s),))
    assert ("cert-file of b expires" in shown) == warns


def test_silent_seats_are_a_lost_majority_only_if_a_member_misses_its_leader():
    scene = Scene()
    scene.answers |= dict.fromkeys("ab", SILENT)
    shown = status_text(status(scene.survey, None))
    assert ("b does not report: connection refused" in shown, "recover" in shown) == (True, False)
    scene.change("c", log=LogPosition(3, 0, 2, 9, 9, 9))
    assert "no healthy majority" in status_text(status(scene.survey, None))


@pytest.mark.parametrize(("of_c", "is_complete"), [((), False), (None, True)])
def test_a_missing_extension_delays_the_wait_but_no_restart_and_an_earlier_release_neither(of_c, is_complete):
    scene = Scene()
    scene.change("ab", extensions=(ExtensionDigest("Flags", "entry", "module"),))
    scene.change("c", extensions=of_c)
    scene.answers |= {name: decode_answer(200, encode_report(scene.answers[name])) for name in "abc"}
    found = status(scene.survey, None)
    assert (not found.incomplete, "Flags is missing on c" not in status_text(found)) == (is_complete, is_complete)
    assert [why_not_stop(name, found) for name in "abc"] == [""] * 3


@pytest.mark.parametrize(
    ("module_of_a", "failing_seats", "may_stop"),
    [("new", "a", "a"), ("new", "", "abc"), ("old", "a", "abc"), ("new", "bc", "bc"), ("new", "abc", "abc")],
)
def test_a_version_that_fails_on_one_member_is_not_rolled_out_further(module_of_a, failing_seats, may_stop):
    scene = Scene()
    scene.change("a", extensions=(ExtensionDigest("Flags", "entry", module_of_a),))
    scene.change("bc", extensions=(ExtensionDigest("Flags", "entry", "old"),))
    scene.change(failing_seats, failing_extensions=(FailingExtension("Flags-2", "backing off", 1),))
    found = status(scene.survey, None)
    assert "".join(name for name in "abc" if not why_not_stop(name, found)) == may_stop


@pytest.mark.parametrize(
    ("module_of_a", "unsettled_seats", "may_stop"), [("new", "a", "a"), ("old", "a", "abc"), ("new", "abc", "abc")]
)
def test_a_version_is_not_rolled_out_further_before_its_fault_counts(module_of_a, unsettled_seats, may_stop):
    scene = Scene()
    scene.change("a", extensions=(ExtensionDigest("Flags", "entry", module_of_a),))
    scene.change("bc", extensions=(ExtensionDigest("Flags", "entry", "old"),))
    scene.change(unsettled_seats, unsettled_extensions=("Flags-2",))
    scene.answers |= {name: decode_answer(200, encode_report(scene.answers[name])) for name in "abc"}
    found = status(scene.survey, None)
    assert "".join(name for name in "abc" if not why_not_stop(name, found)) == may_stop
