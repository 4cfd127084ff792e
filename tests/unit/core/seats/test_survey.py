"""The facts that follow from one round of answers."""

from actcd.core.seats.cause import Cause
from actcd.core.seats.listed import Seat
from actcd.core.seats.report import State
from actcd.core.seats.survey import dialled, place_of, places, seat_of
from tests.unit.core.seats.scene import (
    CLUSTER,
    LEADERLESS,
    LOG,
    NO_LIST,
    SILENT,
    Scene,
    cases,
    member,
    members,
    seat,
)

B, C = map(ord, "bc")
ALL = Scene()
UNAPPLIED = LOG._replace(applied=8)
OLD = "http://old:1"


@cases(
    ("stored", "held", "place", "urls"),
    {
        "its name, and an old address": (member("c", peer_urls=(OLD,)), seat("c"), seat("c"), (seat("c").url,)),
        "no name": (
            member("c", peer_urls=(OLD, seat("c").url))._replace(name=""),
            seat("c"),
            seat("c"),
            (seat("c").url,),
        ),
        "another name": (member("c")._replace(name="cc"), None, Seat("cc", seat("c").url), (seat("c").url,)),
        "neither": (member("x", peer_urls=(OLD, "b"))._replace(name=""), None, Seat("78", OLD), (OLD, "b")),
    },
)
def test_a_member_holds_the_seat_of_its_name_or_without_a_name_that_of_its_address(stored, held, place, urls):
    assert (seat_of(stored, ALL.listed), place_of(stored, ALL.listed), dialled(stored, ALL.listed)) == (
        held,
        place,
        urls,
    )


def test_a_round_asks_each_seat_and_each_unlisted_member_once():
    assert places(ALL.listed, members("bd")) == [*ALL.listed, seat("d")]


@cases(
    ("scene", "earlier", "is_healthy"),
    {
        "level": (ALL, None, True),
        "one entry behind, like the leader": (ALL.where("ac", log=UNAPPLIED), None, False),
        "level with the round before": (ALL.where("a", log=LOG._replace(commit=20)), ALL.survey, True),
        "behind the round before": (ALL.where("c", log=UNAPPLIED), ALL.where("a", log=UNAPPLIED).survey, False),
        "no leader in the round before": (ALL.where("c", log=UNAPPLIED), Scene(voters="").survey, False),
        "another cluster in the round before": (
            ALL,
            ALL.where("a", cluster_id=5, log=LOG._replace(commit=20)).survey,
            True,
        ),
        "another leader": (ALL.where("c", log=LOG._replace(leader=B)), None, False),
        "another term": (ALL.where("c", log=LOG._replace(term=1)), None, False),
        "another id": (ALL.where("c", id=5), None, False),
        "another cluster": (ALL.where("c", cluster_id=5), None, False),
        "other voters": (ALL.where("c", members=members("abcd")), None, False),
        "other learners": (ALL.where("c", members=members("abc", "d")), None, True),
        "another hash": (ALL.where("a", diverged=(C,)), None, False),
    },
)
def test_a_healthy_member_follows_the_leader_knows_its_voters_and_keeps_up(scene, earlier, is_healthy):
    assert (member("c") in scene.survey.healthy(scene.answers["a"], earlier)) == is_healthy


@cases(
    ("scene", "tolerance"),
    {
        "three and a learner": (Scene("abcd", "abc", "d"), 1),
        "four": (Scene("abcd", "abcd"), 1),
        "one of three": (ALL.where("bc", SILENT), -1),
    },
)
def test_the_tolerance_is_the_healthy_voters_beyond_a_majority(scene, tolerance):
    assert scene.survey.tolerance(scene.answers["a"], None) == tolerance


FORKED = ALL.where("b", cluster_id=5, members=members("b"))


@cases(
    ("scene", "best", "cluster_ids"),
    {
        "the leader": (FORKED.where("b", log=LOG._replace(last=20)), "a", (CLUSTER, 5)),
        "the leader with the later term": (FORKED.where("b", log=LOG._replace(term=3, leader=B)), "b", (5, CLUSTER)),
        "the longest log": (
            FORKED.where("ac", log=LEADERLESS).where("b", log=LOG._replace(last=20)),
            "b",
            (5, CLUSTER),
        ),
        "no member": (FORKED.emptied("ac").where("b", state=State.STARTING), "", (5,)),
    },
)
def test_the_members_and_the_first_cluster_are_those_of_the_seat_that_knows_best(scene, best, cluster_ids):
    assert scene.survey.members == (scene.answers[best].members if best else ())
    assert scene.survey.cluster_ids == cluster_ids


MOVED = tuple(Seat(name, f"http://{name}.copy:2380") for name in "ab")


@cases(
    ("scene", "is_heard"),
    {
        "it knows the listed addresses": (Scene("ab", "abc"), True),
        "it knows one of them": (Scene("ab", "abc").where("c", listed=(seat("a"), MOVED[1])), True),
        "it knows none of them": (Scene("ab", "abc").where("c", listed=MOVED), False),
        "it knows none of them, but is listed": (ALL.where("c", listed=MOVED, members=()), True),
        "it knows no listed name": (Scene("ab", "abc").where("c", listed=(seat("c"),), members=()), True),
        "it has another name": (ALL.where("c", name="x"), False),
    },
)
def test_the_report_of_a_copys_original_or_of_another_seat_counts_as_silence(scene, is_heard):
    """43."""
    report, survey = scene.answers["c"], scene.survey
    assert (report in survey.heard, report in survey.reports) == (is_heard, is_heard)


@cases(("answer", "is_confirmed"), {"without a list": (NO_LIST, True), "silent": (SILENT, False)})
def test_one_seat_at_its_stored_address_confirms_an_unlisted_member_that_answers(answer, is_confirmed):
    stored = (member("a", peer_urls=(OLD,)), *members("bc"))
    assert (seat("c").url in Scene("ab", "abc").where("c", answer).survey.confirmed_urls(stored)) == is_confirmed


@cases(
    ("scene", "clause"),
    {
        "starting": (ALL.where("c", state=State.STARTING), "(it is starting)"),
        "starting, and waiting": (ALL.where("c", state=State.STARTING, waiting="x"), "waits for x"),
        "diverged": (ALL.where("c", state=State.SUPERSEDED, note=Cause.DIVERGED.value), "waits for a person"),
        "diverged, with advice": (ALL.where("c", note=Cause.DIVERGED.value, waiting="x"), "waits for x"),
        "another cluster": (ALL.where("c", cluster_id=5), "another cluster"),
        "no leader": (ALL.where("abc", log=LEADERLESS), "without a leader"),
    },
)
def test_the_description_of_a_seat_names_why_it_is_not_healthy(scene, clause):
    assert clause in scene.survey.describe(seat("c"))
