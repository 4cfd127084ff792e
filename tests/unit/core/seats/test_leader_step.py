"""The leader's changes of the members. Each row differs from a situation with a step in one condition."""

from actcd.core.seats.leader_step import Add
from actcd.core.seats.listed import Policy
from actcd.core.seats.memory import AGREED_S
from actcd.core.seats.report import State
from tests.unit.core.seats.scene import LOG, NO_LIST, SILENT, Scene, cases, is_step, member, seat

B, C, D = map(ord, "bcd")
BEHIND = LOG._replace(applied=8)
OLD = ("http://old:1",)

GROWING = Scene("abcd")
LEARNING = Scene("abcd", "abc", "d")
SHRINKING = Scene("abc", "abcd")
REPLACING = Scene("abd", "abc")
DAMAGED = Scene().where("c", state=State.DAMAGED)
ALARMED = Scene().where("a", alarmed=(B,))


def settled(scene, for_s=AGREED_S, hashes=None):
    """Return the step after *scene* has lasted *for_s*. By default, all seats have just shown the same hash."""
    scene = scene.given()
    scene.lead()
    scene.lead(for_s)
    hashes = dict.fromkeys(scene.answers, 1) if hashes is None else hashes
    if hashes:
        scene.memory.keep_hashes({ord(name): it for name, it in hashes.items()}, scene.now_s, is_complete=False)
    return scene.lead()


def storing(scene, **urls):
    """Return *scene* with other stored addresses of the members with these names."""
    stored = tuple(it._replace(peer_urls=urls.get(it.name, it.peer_urls)) for it in scene.answers["a"].members)
    return scene.where([it.name for it in stored], members=stored)


@cases(
    ("scene", "step"),
    {
        "all are healthy": (GROWING, "Add d"),
        "two of three": (GROWING.where("c", SILENT), "Add d"),
        "one of three": (GROWING.where("bc", SILENT), "Wait a healthy majority: b does not report"),
        "one of three, and two are behind": (GROWING.where("bc", log=BEHIND), "Wait a healthy majority"),
        "two of four": (Scene("abcde", "abcd").where("cd", SILENT), "Wait a healthy majority"),
        "one of three, and a learner": (LEARNING.where("bc", SILENT), "Wait a healthy majority"),
        "two of three, and a silent learner": (LEARNING.where("d", SILENT).emptied("c"), "Remove c"),
        "the last member has no list": (GROWING.where("c", NO_LIST), "Wait c is an etcd"),
        "an unlisted member has no list": (SHRINKING.where("d", NO_LIST), "Wait actcd member remove"),
        "a vacant seat has no list": (Scene("abcde").where("d", NO_LIST), "Add e"),
        "the last member has another list": (GROWING.where("c", listed=()), "Wait the same list"),
        "the learner has another list": (LEARNING.where("d", listed=()), "Wait the same list"),
        "one member is listed": (Scene("cde"), "Add d"),
    },
)
def test_members_change_only_with_a_healthy_majority_and_one_list(scene, step):
    assert is_step(settled(scene), step)


@cases(
    ("scene", "step"),
    {
        "empty": (Scene().emptied("c"), "Remove c"),
        "empty, and rebuilds are off": (Scene().emptied("c").given(policy=Policy(rebuilds=False)), "Remove c"),
        "empty, and about to begin": (Scene().emptied("c").where("c", id=C), "Wait c is empty"),
        "an empty learner": (LEARNING.emptied("d"), "Remove d"),
        "damaged": (DAMAGED, "Remove c"),
        "damaged, but connected": (DAMAGED.given(connected={C}), "Wait one process as c"),
        "damaged, and another is connected": (DAMAGED.given(connected={B}), "Remove c"),
        "the first of two has to wait": (Scene("abcde", "abcde").emptied("bc").given(connected={B}), "Remove c"),
        **{
            state.value: (Scene().where("c", state=state), "Wait healthy members")
            for state in (State.REMOVED, State.SUPERSEDED, State.HELD, State.STARTING)
        },
    },
)
def test_a_listed_member_is_removed_only_if_its_seat_is_empty_or_damaged(scene, step):
    assert is_step(settled(scene), step)


@cases(
    ("scene", "step"),
    {
        "empty": (GROWING, "Add d"),
        "silent": (GROWING.where("d", SILENT), "Wait a member that can join: d does not report"),
        "damaged": (GROWING.where("d", state=State.DAMAGED), "Wait d is damaged"),
        "removed": (GROWING.where("d", GROWING.answers["c"], name="d", state=State.REMOVED), "Wait d is removed"),
        "superseded": (GROWING.where("d", state=State.SUPERSEDED), "Wait cluster rejoin"),
        "in another cluster": (GROWING.where("d", state=State.MEMBER, cluster_id=1), "Wait cluster rejoin"),
        "in a replaced cluster": (
            GROWING.where("d", state=State.SUPERSEDED, cluster_id=5).where("a", replaced=(5,)),
            "Wait before the restore",
        ),
        "its id was removed": (GROWING.where("a", removed=(1000 + D,)), "Wait a member that can join"),
        "another id was removed": (GROWING.where("a", removed=(D,)), "Add d"),
        "the cluster's release": (GROWING.where("a", cluster_version="3.7.9"), "Add d"),
        "a later release": (GROWING.where("a", cluster_version="3.6.0"), "Add d"),
        "an earlier release": (GROWING.where("a", cluster_version="3.8.0"), "Wait an upgrade of d"),
        "the first of two is silent": (Scene("abcde").where("d", SILENT), "Add e"),
        "beside a learner": (Scene("abcde", "abc", "d").where("d", log=BEHIND), "Wait the learner to catch up"),
        "silent beside a learner": (Scene("abcde", "abc", "d").where("de", SILENT), "Wait e does not report"),
    },
)
def test_only_an_empty_seat_joins_and_only_one_at_a_time(scene, step):
    assert is_step(settled(scene), step)


def test_writes_since_the_round_before_hold_up_no_change():
    scene = GROWING.given()
    scene.lead()
    scene.change("a", log=LOG._replace(last=20, commit=20, applied=20))
    assert is_step(scene.lead(), "Add d")


def test_a_seat_joins_as_a_learner_with_its_future_id():
    assert settled(GROWING) == Add(member("d", id=GROWING.answers["d"].id, is_learner=True))


@cases(
    ("scene", "for_s", "step"),
    {
        "healthy for 5 s": (LEARNING, 5.0, "Promote d"),
        "healthy for less": (LEARNING, 4.9, "Wait to keep up"),
        "behind": (LEARNING.where("d", log=BEHIND), 60.0, "Wait to catch up"),
        "beside a silent voter": (LEARNING.where("c", SILENT), 5.0, "Promote d"),
        "the first of two is behind": (Scene("abcde", "abc", "de").where("d", log=BEHIND), 5.0, "Promote e"),
        "not listed": (Scene("abce", "abc", "d"), AGREED_S, "Remove d"),
        "silent for a minute": (Scene("abcde", "abc", "d").where("d", SILENT), 60.0, "Remove d"),
        "silent for less": (Scene("abcde", "abc", "d").where("d", SILENT), 59.9, "Wait to catch up"),
        "not silent, but behind": (Scene("abcde", "abc", "d").where("d", log=BEHIND), 60.0, "Wait to catch up"),
        "silent, and no seat is vacant": (LEARNING.where("d", SILENT), 60.0, "Wait to catch up"),
        "silent, as is the vacant seat": (Scene("abcde", "abc", "d").where("de", SILENT), 60.0, "Wait to catch up"),
        "silent, as is one of two vacant seats": (Scene("abcdef", "abc", "d").where("de", SILENT), 60.0, "Remove d"),
    },
)
def test_a_learner_is_promoted_if_it_keeps_up_and_makes_way_if_it_is_silent(scene, for_s, step):
    """17 and 18."""
    assert is_step(settled(scene, for_s), step)


@cases(
    ("scene", "step"),
    {
        "running": (SHRINKING, "Remove d"),
        "behind": (SHRINKING.where("d", log=BEHIND), "Remove d"),
        "the list is too short": (SHRINKING.given(policy=Policy(voters_min=4)), "Wait members-min"),
        "running, and a listed voter is behind": (SHRINKING.where("c", log=BEHIND), "Wait healthy members"),
        "silent, as is a listed voter": (Scene("abcd", "abcde").where("de", SILENT), "Remove e"),
        "running, and its successor is empty": (REPLACING, "Add d"),
        "running, and its successor is silent": (REPLACING.where("d", SILENT), "Wait a member that can join"),
        "running, and its successor is behind": (Scene("abd", "abc", "d").where("d", log=BEHIND), "Wait to catch up"),
        "silent, and its successor is empty": (REPLACING.where("c", SILENT), "Remove c"),
        "silent, but connected": (REPLACING.where("c", SILENT).given(connected={C}), "Add d"),
        "silent, and another is connected": (REPLACING.where("c", SILENT).given(connected={B}), "Remove c"),
        "silent, beside two learners": (Scene("abde", "abc", "de").where("c", SILENT), "Remove c"),
        "the leader, and another": (Scene("bcd", "abcde"), "Remove e"),
        "the leader alone": (Scene("bcd", "abcd"), "Transfer b"),
        "the rest is a bare majority": (Scene("abc", "abcde").where("de", log=BEHIND), "Remove d"),
        "the rest is no majority": (
            Scene("ab", "abcde").where("de", log=BEHIND).given(policy=Policy(voters_min=2)),
            "Wait a healthy majority without c",
        ),
    },
)
def test_an_unlisted_member_is_removed_if_the_cluster_does_not_need_it(scene, step):
    assert is_step(settled(scene), step)


@cases(("for_s", "step"), {"10 s": (10.0, "Remove d"), "less": (9.9, "Wait to stay the same")})
def test_an_unlisted_member_is_removed_when_the_list_has_lasted(for_s, step):
    assert is_step(settled(SHRINKING, for_s), step)


@cases(
    ("scene", "step"),
    {
        "another address": (storing(Scene(), c=OLD), "Move c"),
        "a second address": (storing(Scene(), c=(seat("c").url, *OLD)), "Move c"),
        "silent": (storing(Scene(), c=OLD).where("c", SILENT), "Wait healthy members"),
        "a learner": (storing(LEARNING, d=OLD), "Move d"),
        "beside a silent unlisted learner": (storing(Scene("abc", "abc", "d"), c=OLD).where("d", SILENT), "Remove d"),
        "another member still has the address": (storing(Scene(), b=OLD, c=(seat("b").url,)), "Move c"),
    },
)
def test_the_listed_address_of_a_healthy_member_is_stored_if_it_is_free(scene, step):
    assert is_step(settled(scene), step)


@cases(
    ("scene", "hashes", "step"),
    {
        "a promotion, none": (LEARNING.where("c", SILENT), {}, "CompareHashes abd"),
        "a promotion, none of the learner": (LEARNING, {"a": 1, "b": 1, "c": 1}, "Wait the hashes of a, b, c, d"),
        "a rebuild, none of a voter": (DAMAGED, {"a": 1}, "Wait the hashes of a, b"),
        "a rebuild, a learner differs": (
            LEARNING.where("c", state=State.DAMAGED),
            {"a": 1, "b": 1, "d": 2},
            "Remove c",
        ),
        "an alarm, none": (LEARNING.where("a", alarmed=(B,)).where("c", SILENT), {}, "CompareHashes abd"),
        "an alarm, equal": (ALARMED, None, "Wait no member differs"),
        "an alarm, no majority": (ALARMED, {"a": 1, "b": 2, "c": 3}, "Wait archive verify"),
        "an alarm, a draw": (Scene("ab", "ab").where("a", alarmed=(B,)), {"a": 1, "b": 2}, "Wait archive verify"),
        "an alarm, explained": (ALARMED.where("a", diverged=(B,)), {"a": 1, "b": 2, "c": 1}, "Wait healthy members"),
        "no copy, none": (Scene(), {}, "nothing"),
        "a copy, none": (Scene().where("c", is_copy=True), {}, "CompareHashes abc"),
        "a copy, equal": (Scene().where("c", is_copy=True), None, "nothing"),
        "a copy, different": (Scene().where("c", is_copy=True), {"a": 1, "b": 2, "c": 1}, "Wait a person"),
    },
)
def test_hashes_are_compared_before_data_is_trusted(scene, hashes, step):
    assert is_step(settled(scene, hashes=hashes), step)


@cases(
    ("scene", "step"),
    {
        "a lost member before a silent unlisted one": (
            Scene("abcd", "abcde").where("e", SILENT).emptied("d"),
            "Remove d",
        ),
        "a lost member before an address": (storing(Scene(), b=OLD).emptied("c"), "Remove c"),
        "an address before a promotion": (storing(LEARNING, c=OLD), "Move c"),
        "a promotion before an addition": (Scene("abcde", "abc", "d"), "Promote d"),
    },
)
def test_the_more_urgent_of_two_changes_is_first(scene, step):
    assert is_step(settled(scene), step)
