"""Reports are read as the previous release writes them, and one that cannot be read costs no data."""

import json

import pytest

from actcd.core.expiry import Expiry
from actcd.core.seats.backup import ArchiveState
from actcd.core.seats.extension_digests import ExtensionDigest
from actcd.core.seats.failing_extensions import FailingExtension
from actcd.core.seats.leader_step import Remove
from actcd.core.seats.memory import AGREED_S, SILENT_S
from actcd.core.seats.own_step import Begin, MoveAside, Wait
from actcd.core.seats.recovery import RecoveryRefused, check_held, check_rejoin, plan_recovery, plan_restore
from actcd.core.seats.report import Report, State, decode_answer, encode_report
from actcd.core.seats.status import status, why_not_stop
from actcd.daemon.seats.folder import Ids, SeatFolder
from tests.unit.core.seats.scene import CLUSTER, LEADERLESS, LOG, SILENT, Scene, member, seat

OF_PREVIOUS_RELEASE = json.loads("""{
    "name": "a", "listed": {"b": "http://b:2380", "a": "http://a:2380"}, "state": "member", "id": 97,
    "release": "3.7.4", "cluster_id": 77, "note": "ä", "waiting": "b", "removed": [1], "cluster_version": "3.7.0",
    "members": [{"id": 97, "peerURLs": ["http://a:2380"], "name": "a"}],
    "log": {"term": 2, "leader": 97, "last_term": 2, "last": 9, "commit": 9, "applied": 9},
    "revision": 8, "is_blank": false, "alarmed": [2], "diverged": [3], "former_cluster_id": 76, "is_full": true,
    "is_disk_full": false, "replaced": [76, 75], "process_id": 18446744073709551615,
    "archives": [{"url": "/b", "lag_s": 1, "is_writer": true, "is_failing": false, "needs_choice": false}],
    "certificates": [{"setting": "cert-file", "since_s": 1, "until_s": 2}],
    "version": "0.10.0", "commit": "5be76b3c", "shares_restore": false, "is_copy": true, "vote": "b",
    "free_bytes": 30, "files_bytes": 20, "needed_bytes": 10, "file_refusal": "c", "keeps_history": true,
    "failing_extensions": [{"name": "A", "state": "running", "restarts": 1}], "source": "d", "backup": "e",
    "extensions": null, "unsettled_extensions": ["A"]
}""")
SHARED_FIELDS = sorted(OF_PREVIOUS_RELEASE)
REPORT = Report(
    name="a",
    listed=(seat("a"), seat("b")),
    state=State.MEMBER,
    id=97,
    release="3.7.4",
    version="0.10.0",
    commit="5be76b3c",
    process_id=(1 << 64) - 1,
    note="ä",
    waiting="b",
    cluster_id=77,
    cluster_version="3.7.0",
    members=(member("a"),),
    removed=(1,),
    keeps_history=True,
    log=LOG,
    revision=8,
    is_copy=True,
    alarmed=(2,),
    diverged=(3,),
    former_cluster_id=76,
    replaced=(76, 75),
    source="d",
    vote="b",
    is_full=True,
    free_bytes=30,
    files_bytes=20,
    needed_bytes=10,
    backup="e",
    unsettled_extensions=("A",),
    file_refusal="c",
    certificates=(Expiry("cert-file", 1, 2),),
    archives=(ArchiveState("/b", 1, is_writer=True, is_failing=False, needs_choice=False),),
    failing_extensions=(FailingExtension("A", "running", 1),),
)


def answer_to(fields):
    return decode_answer(200, json.dumps(fields).encode())


def without(name):
    return {key: value for key, value in OF_PREVIOUS_RELEASE.items() if key != name}


def test_the_previous_release_and_this_one_write_the_same_fields():
    assert answer_to(OF_PREVIOUS_RELEASE) == REPORT
    written = json.loads(encode_report(REPORT))
    assert {name: written[name] for name in SHARED_FIELDS} == OF_PREVIOUS_RELEASE


def test_new_fields_are_read_and_unknown_ones_ignored():
    report = REPORT._replace(extensions=(ExtensionDigest("A", "entry", "module"),))
    assert answer_to(json.loads(encode_report(report)) | {"newer": 1}) == report


@pytest.mark.parametrize("name", SHARED_FIELDS)
def test_a_report_without_any_field_of_the_previous_release_is_unreadable(name):
    assert answer_to(without(name)).is_unreadable


@pytest.mark.parametrize("name", Report._fields)
def test_a_report_with_any_wrong_field_is_unreadable(name):
    wrong_values = [-1, 1 << 64, 1.5, [None], [-1], [True], [{}], {"x": []}]
    wrong_values += [] if name == "extensions" else [None]
    wrong_values += [1] if isinstance(getattr(REPORT, name), bool) else [True]
    wrong_values += ["1"] if name in {"id", "state", "release", "cluster_version"} else []
    for wrong in wrong_values:
        assert answer_to(OF_PREVIOUS_RELEASE | {name: wrong}).is_unreadable, wrong


def test_a_body_that_is_no_report_is_unreadable_and_an_error_of_a_proxy_is_silence():
    for body in (b"", b"[]", b"\xff", b"[" * 100_000, b"<html>", b"9" * 10_000):
        assert decode_answer(200, body).is_unreadable
    assert not decode_answer(503, b"no healthy upstream").is_unreadable


@pytest.fixture(params=["of an older release", "of a later release", "damaged"])
def unreadable(request):
    """The answer of a seat that, as far as it can be read, is empty."""
    bodies = {
        "of an older release": json.dumps(without("files_bytes") | {"state": "empty"}),
        "of a later release": json.dumps(OF_PREVIOUS_RELEASE | {"state": "vacant"}),
        "damaged": json.dumps(OF_PREVIOUS_RELEASE | {"state": "empty"})[:-9],
    }
    return decode_answer(200, bodies[request.param].encode())


def test_no_cluster_is_bootstrapped_beside_an_unreadable_seat(unreadable):
    empty = Scene(voters="")
    assert isinstance(empty.own("a", empty.survey), Begin)
    scene = empty.where("c", unreadable)
    assert "c does not report (its report cannot be read" in scene.own("a", scene.survey).reason


@pytest.mark.parametrize("state", [State.DAMAGED, State.REMOVED, State.SUPERSEDED])
def test_no_data_is_moved_aside_for_an_unreadable_leader(unreadable, state):
    scene = Scene().where("c", state=state).where("a", removed=(ord("c"),), replaced=(CLUSTER,))
    assert isinstance(scene.own("c"), MoveAside)
    assert isinstance(scene.where("ab", unreadable).own("c"), Wait)


@pytest.mark.parametrize(
    "scene",
    [Scene(voters="abcd"), Scene(listed="abcde", learners="d")],
    ids=["an unlisted member", "a learner before an empty seat"],
)
def test_the_leader_removes_nobody_while_a_member_is_unreadable(unreadable, scene):
    def last_step(scene):
        scene.lead()
        return scene.lead(max(AGREED_S, SILENT_S))

    assert isinstance(last_step(scene.where("d", SILENT)), Remove)
    assert "a report from all members: d does not report" in last_step(scene.where("d", unreadable)).reason


def test_no_command_gives_up_data_beside_unreadable_seats(unreadable):
    """They may be a majority that still serves."""
    silent = Scene().where("a", log=LEADERLESS).where("bc", SILENT)
    assert plan_recovery("a", silent.survey)
    assert plan_restore("a", silent.survey)
    survey = silent.where("bc", unreadable).survey
    for check in (plan_recovery, plan_restore, lambda name, survey: check_held(name, survey, survey)):
        with pytest.raises(RecoveryRefused, match="the report of b cannot be read"):
            check("a", survey)
    with pytest.raises(RecoveryRefused, match="may still be needed"):
        check_rejoin("a", status(survey, None))


def test_no_recovery_is_advised_beside_an_unreadable_seat(unreadable):
    silent = Scene().where("a", log=LEADERLESS).where("bc", SILENT)
    for scene, may_be_lost in ((silent, True), (silent.where("b", unreadable), False)):
        found = status(scene.survey, None)
        for text in (scene.own("a").reason, found.waiting, why_not_stop("b", found)):
            assert ("cluster recover" in text, "one release at a time" in text) == (may_be_lost, not may_be_lost)
        assert ("has no leader" in why_not_stop("b", found)) == may_be_lost


@pytest.mark.parametrize("stored", [b"", b"\xff\0", b"a note in the words of another release\n"])
@pytest.mark.parametrize("leader_id", [CLUSTER, CLUSTER + 1])
def test_a_superseded_seat_whose_stored_notes_cannot_be_read_keeps_its_data(tmp_path, stored, leader_id):
    """A data directory stores no report, but the notes from which a seat makes its own."""
    folder = SeatFolder(tmp_path)
    folder.member.mkdir()
    for kind in (State.SUPERSEDED, *Ids):
        (folder.member / kind.value).write_bytes(stored)
    scene = Scene().where("ab", cluster_id=leader_id, replaced=(CLUSTER - 1,))
    scene.change(
        "c",
        state=State.SUPERSEDED,
        id=0,
        note=folder.reason_for(State.SUPERSEDED),
        cluster_id=folder.id(Ids.CLUSTER),
        former_cluster_id=folder.id(Ids.FORMER),
        replaced=folder.ids(Ids.REPLACED),
    )
    assert scene.own("c").reason.startswith("a person")
