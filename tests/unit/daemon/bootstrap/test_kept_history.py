"""Whether a seat's cluster keeps its history. A wrong no lets automatic compaction remove it."""

import pytest

from actcd.core.seats.own_step import Begin
from actcd.daemon.bootstrap.kept_history import KeptHistory
from actcd.daemon.bootstrap.restored_revision import record_restored_revision, restored_revision
from actcd.files.filesystem import DISK
from tests.unit.daemon.bootstrap.data import MEMBERS, A, configured, founded

FOUNDS = Begin(A.id, 7, MEMBERS, is_founder=True)
JOINS = FOUNDS._replace(is_founder=False)


@pytest.fixture
def history(tmp_path):
    (tmp_path / "member").mkdir()
    return KeptHistory(str(tmp_path))


def settled(history, *, begin=None, recorded=None, retention="", is_new=False, compacted=None, cluster_id=7):
    if recorded is not None:
        history.record(is_kept=recorded)
    member = (founded(last=3, applied=3) if is_new else founded()).start()
    if compacted is not None:
        member.applier.store.begin_compaction(compacted)
        member.applier.store.flush()
    clustering = {"auto_compaction_mode": "periodic", "auto_compaction_retention": retention or "0"}
    history.settle(configured(clustering=clustering), member, begin, cluster_id)
    return history.is_kept()


@pytest.mark.parametrize(
    ("situation", "is_kept"),
    [
        pytest.param({"recorded": True, "compacted": 2, "retention": "1h"}, True, id="a restart keeps yes"),
        pytest.param({"recorded": False}, False, id="a restart keeps no"),
        pytest.param({"begin": JOINS._replace(keeps_history=True), "recorded": False}, True, id="joins with yes"),
        pytest.param({"begin": JOINS, "recorded": True}, False, id="joins with no"),
        pytest.param({"begin": FOUNDS, "is_new": True, "recorded": False}, True, id="founds without compaction"),
        pytest.param({"begin": FOUNDS, "is_new": True, "retention": "1h"}, False, id="founds with compaction"),
        pytest.param({"is_new": True, "retention": "1h"}, False, id="a founder crashed before its record"),
        pytest.param({"retention": "1h"}, True, id="data of 0.2.0 that was never compacted"),
        pytest.param({"compacted": 0}, True, id="data of 0.2.0 whose compaction removed nothing"),
        pytest.param({"compacted": 1}, False, id="data of 0.2.0 that was compacted"),
        pytest.param({"compacted": 1, "cluster_id": 0}, True, id="older data that a client has compacted"),
    ],
)
def test_the_record_follows_from_how_the_cluster_began(history, situation, is_kept):
    assert settled(history, **situation) is is_kept


def test_a_restore_begins_a_cluster(history, tmp_path):
    assert restored_revision(str(tmp_path)) == 0
    record_restored_revision(DISK, tmp_path, 120)
    assert restored_revision(str(tmp_path)) == 120
    assert not settled(history, retention="1h")


@pytest.mark.parametrize("content", [b"", b"n", b"no", b"\0\0\0"])
def test_a_torn_record_keeps_the_history(history, tmp_path, content):
    history.record()
    assert not history.is_kept()
    (tmp_path / "member" / "keeps-history").write_bytes(content)
    assert history.is_kept()
