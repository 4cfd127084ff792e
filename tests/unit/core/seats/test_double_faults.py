"""Copies of a cluster, and damaged seats beside a recovery."""

import pytest

from actcd.core.seats.listed import Seat
from actcd.core.seats.own_step import MoveAside
from actcd.core.seats.recovery import plan_recovery
from actcd.core.seats.report import LogPosition, State
from actcd.core.seats.survey import Survey
from tests.unit.core.seats.scene import CLUSTER, NO_LIST, SILENT, Scene, seat

MOVED = Seat("a", "http://elsewhere:2380")


def survey_of(own_seat, answer):
    """Return the round of a, which lists only itself, and has stored b and c."""
    own = Scene().answers["a"]._replace(listed=(own_seat,), log=LogPosition(2, 0, 2, 9, 9, 9))
    return Survey((own_seat,), {own_seat: own, seat("b"): answer, seat("c"): SILENT})


@pytest.mark.parametrize(
    ("own_seat", "answer", "is_dialled"),
    [
        (seat("a"), Scene().answers["b"], True),
        (seat("a"), NO_LIST, True),
        (MOVED, Scene().answers["b"]._replace(listed=(MOVED,)), True),
        (MOVED, Scene().answers["b"], False),
        (MOVED, Scene("bcd").answers["b"], False),
        (MOVED, Scene().answers["b"]._replace(state=State.STARTING, members=()), False),
        (MOVED, NO_LIST, False),
        (MOVED, SILENT, False),
    ],
)
def test_an_unlisted_member_is_dialled_only_if_it_knows_a_listed_address(own_seat, answer, is_dialled):
    """43."""
    survey = survey_of(own_seat, answer)
    assert (seat("b").url in survey.confirmed_urls(survey.members)) == is_dialled


def test_a_copy_can_be_recovered_while_its_original_has_a_leader():
    warnings = " ".join(plan_recovery("a", survey_of(MOVED, Scene(voters="bac").answers["b"])).warnings)
    assert "The cluster of b runs at other addresses" in warnings
    assert ". c did not answer" in warnings


def test_a_recovery_names_the_damaged_seats():
    scene = Scene()
    scene.change("a", log=LogPosition(2, 0, 2, 9, 9, 9))
    scene.change("bc", state=State.DAMAGED)
    warnings = " ".join(plan_recovery("a", scene.survey).warnings)
    assert all(f"{name} is damaged, but its store may be newer" in warnings for name in "bc")


@pytest.mark.parametrize("cluster_id", [CLUSTER, 0])
def test_a_damaged_seat_gives_way_to_its_own_cluster_but_not_to_a_recovered_one(cluster_id):
    """44."""
    scene = Scene(voters="a")
    scene.change("b", state=State.DAMAGED, id=0, cluster_id=cluster_id)
    assert isinstance(scene.own("b"), MoveAside)
    scene.change("a", cluster_id=CLUSTER + 1, former_cluster_id=CLUSTER)
    assert scene.own("b").reason.startswith("a person")
