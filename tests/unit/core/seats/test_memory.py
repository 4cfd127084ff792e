"""What a leader remembers from one round to the next."""

from actcd.core.seats.memory import HASHES_S, STEADY_S, Memory
from tests.unit.core.seats.scene import LOG, SILENT, Scene, cases, members

A, B, C, D = map(ord, "abcd")
SAME = Scene("abcd", "abc", "d")
EQUAL = dict.fromkeys((A, B, C, D), 1)


def after(*rounds, memory=None):
    """Return the memory of a after *rounds*, which are times and scenes."""
    memory = memory or Memory()
    for now_s, scene in rounds:
        memory.see(scene.answers["a"], scene.survey, now_s)
    return memory


@cases(
    ("between", "agreed_s"),
    {
        "no change": (SAME, 7.0),
        "a member is silent": (SAME.where("c", SILENT), 7.0),
        "an emptied seat has another list": (SAME.emptied("c").where("c", listed=()), 7.0),
        "a member has another list": (SAME.where("c", listed=()), 4.0),
        "all have another list": (Scene("abc", "abc", "d"), 0.0),
    },
)
def test_the_agreement_on_the_list_begins_anew_after_a_difference(between, agreed_s):
    assert after((100.0, SAME), (103.0, between), (107.0, SAME)).agreed_s == agreed_s


@cases(
    ("rounds", "silent_s"),
    {
        "it has never answered": ([SAME.where("d", SILENT)] * 3, 2.0),
        "it has answered once": ([SAME.where("d", SILENT), SAME, SAME.where("d", SILENT)], 1.0),
        "it answers": ([SAME.where("d", SILENT), SAME.where("d", SILENT), SAME], 0.0),
    },
)
def test_a_learner_is_silent_since_its_last_report(rounds, silent_s):
    assert after(*enumerate(rounds, 100)).silent_s(D) == silent_s


@cases(("applied", "is_steady"), {"all that was committed": (20, True), "one entry less": (19, False)})
def test_a_learner_is_steady_only_with_the_commits_from_the_time_when_it_became_healthy(applied, is_steady):
    written = SAME.where("a", log=LOG._replace(commit=20, applied=20))
    later = SAME.where("d", log=LOG._replace(applied=applied))
    memory = after((99.0, SAME.where("d", SILENT)), (100.0, written), (101.0, later), (100.0 + STEADY_S, later))
    assert memory.is_steady(D) == is_steady


@cases(
    ("hashes", "is_complete", "later", "is_kept"),
    {
        "nearly a minute": (EQUAL, True, (101.9 + HASHES_S, SAME), True),
        "a minute": (EQUAL, True, (102.0 + HASHES_S, SAME), False),
        "incomplete, nearly its duration and a second": ({A: 1}, False, (104.9, SAME), True),
        "incomplete, its duration and a second": ({A: 1}, False, (105.0, SAME), False),
        "a member is silent": (EQUAL, True, (103.0, SAME.where("c", SILENT)), True),
        "a new term": (EQUAL, True, (103.0, SAME.where("abcd", log=LOG._replace(term=3))), False),
        "a promotion": (EQUAL, True, (103.0, Scene("abcd", "abcd")), False),
        "a removal": (EQUAL, True, (103.0, Scene("abcd", "abc")), False),
    },
)
def test_hashes_expire_and_end_with_a_change_of_the_term_or_the_members(hashes, is_complete, later, is_kept):
    memory = after((100.0, SAME))
    memory.keep_hashes(hashes, 102.0, is_complete=is_complete)
    assert after(later, later, memory=memory).hashes == (hashes if is_kept else None)


@cases(
    ("voters", "hashes", "diverged"),
    {
        "no comparison": ("abc", None, ()),
        "the leader differs": ("abc", {A: 2, B: 1, C: 1, D: 1}, (A,)),
        "a voter and the learner differ": ("abc", {D: 2, C: 2, B: 1, A: 1}, (C, D)),
        "a voter has not answered": ("abc", {A: 1, B: 1, D: 2}, (D,)),
        "only the learner agrees": ("abc", {A: 1, B: 2, D: 1}, ()),
        "two of five have answered": ("abcef", {A: 1, B: 1, D: 2}, ()),
        "two of four": ("abce", {A: 1, B: 1, C: 2, ord("e"): 3}, ()),
    },
)
def test_a_majority_of_the_voters_decides_whose_hash_is_wrong(voters, hashes, diverged):
    memory = Memory()
    if hashes:
        memory.keep_hashes(hashes, 0.0, is_complete=True)
    assert memory.diverged(Scene(voters, voters, "d").answers["a"]) == diverged


def test_an_empty_seat_remembers_the_members_that_others_report():
    assert after((0.0, Scene(voters="bc"))).members == members("bc")
