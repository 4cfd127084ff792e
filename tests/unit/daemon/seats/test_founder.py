"""How an empty seat begins, and which cluster a new one succeeds."""

import shutil
from types import SimpleNamespace

import pytest
import structlog

from actcd.core.membership.succession import are_related
from actcd.core.seats.own_step import Begin
from actcd.core.seats.recovery import Predecessor
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.seats.folder import Ids, SeatFolder
from actcd.daemon.seats.founder import Founder
from actcd.daemon.seats.new_ids import provisional_cluster
from tests.unit.daemon.bootstrap.data import A, B, C, configured
from tests.unit.daemon.seats.restores import restored

FOUNDS = Begin(A.id, 7, (B, A, C), is_founder=True)
ARCHIVED = Predecessor((0x1234, 0x5678), 9)


@pytest.fixture
def folder(tmp_path):
    (folder := SeatFolder(tmp_path / "seat")).member.mkdir(parents=True)
    return folder


def founder_in(folder, *, data=None, predecessor=None, found_cluster="when-all-empty"):
    """Its extension restores the folder *data*, and knows the *predecessor*."""
    hooks = SimpleNamespace(
        before_founding=lambda _options, founding: data and shutil.move(data.path, founding.new_data_dir),
        predecessor=lambda *_: predecessor,
    )
    config, extension = configured(seats={"found_cluster": found_cluster}), SimpleNamespace(make=hooks, options=None)
    return Founder(config, folder, [extension], lambda: False, structlog.get_logger())


def test_a_seat_keeps_the_origin_of_the_cluster_that_it_joins(folder):
    folder.keep(Ids.RESTORED, 3)
    begin = FOUNDS._replace(is_founder=False, former_cluster_id=5, replaced=(5, 6), source="a backup")
    founder_in(folder).prepare(begin)
    assert [folder.ids(kind) for kind in (Ids.FORMER, Ids.REPLACED, Ids.RESTORED)] == [(5,), (5, 6), ()]
    assert folder.source == "a backup"


@pytest.mark.parametrize("begin", [FOUNDS._replace(is_founder=False), FOUNDS._replace(id=C.id)], ids=["joins", "last"])
def test_only_the_first_founder_decides_how_the_cluster_begins(folder, begin):
    assert founder_in(folder, predecessor=ARCHIVED, found_cluster="never").prepare(begin) == begin


def test_without_restored_data_a_cluster_is_founded_unless_that_is_forbidden(folder):
    assert founder_in(folder).prepare(FOUNDS) == FOUNDS
    with pytest.raises(BootstrapError, match="found-cluster"):
        founder_in(folder, found_cluster="never").prepare(FOUNDS)


@pytest.mark.parametrize("is_drill", [False, True])
def test_a_new_cluster_succeeds_that_of_the_archive_unless_that_runs_elsewhere(folder, monkeypatch, is_drill):
    monkeypatch.setattr("actcd.daemon.seats.founder.runs_elsewhere", lambda *_: is_drill)
    begin = founder_in(folder, predecessor=ARCHIVED).prepare(FOUNDS)
    assert begin.members == (FOUNDS.members if is_drill else (A,))
    assert are_related(begin.cluster_id, 7 if is_drill else 0x1234)


@pytest.mark.parametrize("predecessor", [None, ARCHIVED])
def test_the_data_of_an_extension_is_offered_with_new_ids(tmp_path, folder, predecessor):
    founder = founder_in(folder, data=restored(tmp_path), predecessor=predecessor, found_cluster="never")
    assert founder.prepare(FOUNDS) is None
    offered = SeatFolder(folder.recovered)
    assert (offered.has_data, provisional_cluster(offered)) == (True, None)
    assert [are_related(offered.id(Ids.CLUSTER), each) for each in (0x1234, 0)] == [bool(predecessor), False]


@pytest.mark.parametrize("predecessor", [None, ARCHIVED])
def test_a_restore_by_hand_succeeds_the_cluster_of_the_archive_or_else_its_own(tmp_path, predecessor):
    folder = restored(tmp_path)
    former_id = 0x1234 if predecessor else provisional_cluster(folder).cluster_id
    founder_in(folder, predecessor=predecessor).complete_restore(())
    assert folder.id(Ids.CLUSTER) != former_id
    assert are_related(folder.id(Ids.CLUSTER), former_id)
