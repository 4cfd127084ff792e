"""Recordings of real clusters: the archive has every change, whatever happens to the member and the bucket."""

import json
import random
from contextlib import closing
from datetime import UTC, datetime

import pytest
import structlog

from actcd import Client
from actcd.archive.format.catalog import BASE, Gap
from actcd.archive.reading.archive import Archive
from actcd.archive.reading.restoring import prepare
from actcd.archive.timelines.identity import UnusableArchive
from actcd.archive.timelines.lineage import ChoiceNeeded
from actcd.archive.timelines.writer_lock import read_claim
from actcd.archive.writing import recorder
from actcd.archive.writing.jobs import job, maintain, upload
from actcd.archive.writing.options import Options
from actcd.archive.writing.recording import Recording, read_clocks
from actcd.archive.writing.source import cluster_and_revision
from actcd.client import Put
from actcd.proto import rpc_pb2 as rpc
from tests.e2e.archive.recordings import WAIT_S, MemoryBucket, assert_equal, random_change, recording, source_of
from tests.e2e.client import connect
from tests.e2e.harness import actcd, real_etcd, wait_for
from tests.support.archives import BEGAN_MS
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e


def said(log, text):
    return any(text in event["event"] for _, event in log)


def reaches(objects, revision):
    wait_for(lambda: objects.holds(revision), WAIT_S, f"revision {revision} is in the archive")


@pytest.fixture(params=sampled([actcd, real_etcd], actcd), ids=["actcd", "etcd"])
def source(request, make_server):
    return make_server(request.param())


def test_all_changes_reach_the_archive(source):
    """While the bucket, the connection and the recorder come and go; also those of one transaction, in their order."""
    objects, chance = MemoryBucket(), random.Random(1)
    with Client(source.endpoint) as client:
        lease = client.lease(60)
        random_change(client, chance, lease)
        with recording(source, objects) as (made, _):
            for phase in range(6):
                objects.is_down = phase % 2 == 1
                for _ in range(50):
                    random_change(client, chance, lease)
                if phase == 3:
                    source.kill()
                    source.start()
            objects.is_down = False
            revision = client.revision()
            reaches(objects, revision)
            wait_for(lambda: made.status()[:5] == (True, 0, 0, revision, ""), WAIT_S, "there is no lag")
        for _ in range(50):
            random_change(client, chance, lease)
        with recording(source, objects):
            reaches(objects, client.revision())
        lease_id = int(lease)
    assert objects.catalog.gaps == ()
    assert_equal(source, objects)
    for revision in chance.sample(range(2, client_revision := objects.catalog.latest()), 10):
        assert_equal(source, objects, revision)
    assert client_revision > 200
    recorded = {each for entry in objects.catalog.newest.changes for each in objects.segment(entry.path).leases}
    assert recorded <= {(lease_id, 60)}


def test_changes_that_were_compacted_leave_a_gap(source):
    """Then the archive continues with a new base."""
    objects = MemoryBucket()
    with Client(source.endpoint) as client:
        with recording(source, objects):
            reaches(objects, client.put("a", 1))
        last = client.revision()
        for number in range(20):
            client.put("a", number)
        client.compact(last + 10)
        with recording(source, objects) as (_, log):
            reaches(objects, client.put("a", "last"))
            wait_for(lambda: objects.catalog.newest.bases[-1].first_revision == last + 10, WAIT_S, "a new base")
            wait_for(lambda: said(log, "compacted before they could be archived"), WAIT_S, "the gap is logged")
    assert objects.catalog.gaps == (Gap(last + 1, last + 9),)
    assert_equal(source, objects)


@pytest.mark.extended
def test_another_store_begins_a_timeline(make_server):
    """Both histories stay in the archive."""
    objects = MemoryBucket()
    before = make_server()
    with Client(before.endpoint) as client:
        client.put("a", "old")
        with recording(before, objects):
            for number in range(5):
                reaches(objects, client.put("a", number))
    settings = {"initial-cluster-token": "again"}
    after = make_server(settings=settings)
    with pytest.raises(UnusableArchive, match="choose another folder or prefix"), Client(after.endpoint) as client:
        Recording(source_of(after), objects, Options("other"), structlog.get_logger()).run()
    with closing(source_of(after)) as source:
        cluster_id, _ = cluster_and_revision(source)
    identity = json.loads(objects.get("archive.json"))
    objects.put("archive.json", json.dumps({**identity, "cluster_id": f"{cluster_id:x}"}).encode())
    with Client(after.endpoint) as client:
        for number in range(10):
            client.put("b", number)
        with recording(after, objects) as (_, log):
            wait_for(lambda: len(objects.catalog.timelines) == 2, WAIT_S, "a second timeline")
            reaches(objects, client.put("b", "last"))
    assert said(log, "began a new timeline")
    with pytest.raises(ChoiceNeeded, match="timeline 2 is not known to have begun with a restore"):
        Archive(objects).get("b")
    assert Archive(objects, timeline=2).get("b").text == "last"
    assert Archive(objects, timeline=1).get("a").text == "4"
    assert_equal(after, objects)


def test_one_writer_at_a_time(make_server):
    """Another one takes over when the first one is stopped."""
    objects, server = MemoryBucket(), make_server()
    with Client(server.endpoint) as client, recording(server, objects, "two") as (second, log):
        reaches(objects, client.put("a", 1))
        with recording(server, objects, "three") as (third, waits):
            wait_for(lambda: said(waits, "another writer"), WAIT_S, "the second one waits")
            assert not third.status().writing
            second.stop()
            wait_for(lambda: third.status().writing, WAIT_S, "the other one writes")
            reaches(objects, client.put("a", 2))
    assert not said(log, "another writer")


def test_users_and_compactions_are_archived_without_a_base(source, tmp_path):
    """No watch reports them. Users change without a new revision, so only the time selects them."""
    objects = MemoryBucket()

    def state(at=None):
        archive = Archive(objects)
        return prepare(archive, archive.point(at), tmp_path, lambda *_: None).state

    def users(at=None):
        return [name for name, _ in dict(state(at).buckets())["authUsers"]]

    with recording(source, objects), connect(source.endpoint) as stubs, Client(source.endpoint) as client:
        reaches(objects, client.put("a", 1))
        stubs.auth.UserAdd(rpc.AuthUserAddRequest(name="ann", options={"no_password": True}))
        wait_for(lambda: users() == [b"ann"], WAIT_S, "the user is archived")
        before = datetime.now(UTC)
        wait_for(lambda: (datetime.now(UTC) - before).total_seconds() > 0.001, WAIT_S, "the next millisecond begins")
        stubs.auth.UserDelete(rpc.AuthUserDeleteRequest(name="ann"))
        wait_for(lambda: users() == [], WAIT_S, "the deletion is archived")
        assert users(before) == [b"ann"]

        reaches(objects, revision := client.put("a", 2))
        client.compact(revision)
        wait_for(lambda: client.put("a", 3) and state().compact_revision == revision, WAIT_S, "it is archived")
        last = state()
        assert last.hash().hash == stubs.maintenance.HashKV(rpc.HashKVRequest(revision=last.revision)).hash
    assert (len(objects.catalog.newest.bases), len(objects.catalog.newest.auth)) == (1, 2)


def test_a_running_writer_notices_damage_and_a_wrong_clock(make_server, monkeypatch):
    """Each time, the archive becomes restorable again."""
    monkeypatch.setattr(maintain, "ROUND_S", 0.02)
    objects, server, ahead_ms = MemoryBucket(), make_server(), 0

    def clocks():
        """The wall clock stands still, so that no minute ends by itself."""
        return read_clocks()._replace(wall_ms=BEGAN_MS + ahead_ms)

    with Client(server.endpoint) as client, recording(server, objects, clocks=clocks) as (made, log):
        reaches(objects, revision := client.put("a", 0))
        objects.delete(each.path for each in objects.catalog.newest.bases)
        reaches(objects, revision)

        for number in range(2):
            reaches(objects, revision := client.put("a", number))
        objects.put(objects.catalog.newest.changes[-1].path, b"damaged")
        ahead_ms = 120_000
        wait_for(lambda: objects.catalog.newest.bases[-1].last_revision == revision, WAIT_S, "a new base")
        assert said(log, "a segment is damaged")

        ahead_ms = -7_200_000
        wait_for(lambda: objects.catalog.newest.number == 2 and objects.catalog.latest(), WAIT_S, "a new timeline")
        assert Archive(objects, timeline=2).point().time_ms == BEGAN_MS + ahead_ms

        objects.delete(["archive.json"])
        wait_for(lambda: "archive.json" in dict(objects.list()), WAIT_S, "the first file is written again")
        wait_for(lambda: not made.status().failing_count, WAIT_S, "the writer has no fault")


def test_a_listing_from_before_a_base_orders_no_further_one(make_server, monkeypatch):
    """Also while the archive's time stands still, as after the clock was set back, so that bases have equal times."""
    monkeypatch.setattr(maintain, "ROUND_S", 0.02)
    listings = []

    def base_count():
        return sum(event["event"] == "archived the whole state" for _, event in log)

    class Overtaken(MemoryBucket):
        """The second listing without a base is returned only when the new base is written."""

        def list(self, folder="", after=""):
            found = super().list(folder, after)
            if folder.endswith(BASE) and (listings or not found):
                listings.append(found)
                wait_for(lambda: len(listings) != 2 or base_count() == 2, WAIT_S, "the new base")
            return found

        def put_segment(self, path, data):
            wait_for(lambda: len(listings) != 1, WAIT_S, "the second listing")
            super().put_segment(path, data)

    objects = Overtaken()
    with recording(make_server(), objects, clocks=lambda: read_clocks()._replace(wall_ms=BEGAN_MS)) as (_, log):
        wait_for(base_count, WAIT_S, "the first base")
        objects.delete(each.path for each in objects.catalog.newest.bases)
        wait_for(lambda: len(listings) > 12, WAIT_S, "further checks")
    assert base_count() == 2


def restored_buckets(objects):
    archive = Archive(objects)
    state = archive.state(archive.point())
    return {name: list(items) for name, items in state.buckets()}, state.unknown_leases


def test_keys_reach_the_archive_together_with_their_ttls(source, monkeypatch):
    """In several batches, among leases that have ended."""
    monkeypatch.setattr(upload, "_LEASES_AT_ONCE", 30)
    objects = MemoryBucket()
    with Client(source.endpoint) as client:
        with recording(source, objects):
            reaches(objects, 1)
        leases = [client.grant_lease(86_400) for _ in range(100)]
        client.txn(then=[Put(f"key/{lease}", "", lease) for lease in leases])
        client.revoke_lease(leases[40])
        with recording(source, objects):
            reaches(objects, client.revision())
    buckets, unknown = restored_buckets(objects)
    assert (len(buckets["lease"]), unknown, len(objects.catalog.newest.bases)) == (99, {}, 1)


def test_missing_ttls_are_lag_and_are_added_by_the_next_writer(make_server, monkeypatch):
    """Although no further change follows."""
    objects, server = MemoryBucket(), make_server()
    with monkeypatch.context() as patch, Client(server.endpoint) as client, recording(server, objects) as (made, _):
        patch.setattr(upload, "_LEASES_S", -1)
        wait_for(lambda: objects.holds(1) and not made.status().lag_s, WAIT_S, "the first base")
        reaches(objects, client.put("session", "open", ttl=86_400))
        wait_for(lambda: made.status().lag_s > 0.3 or not restored_buckets(objects)[1], WAIT_S, "the lag grows")
    with recording(server, objects) as (made, _):
        wait_for(lambda: not (restored_buckets(objects)[1] or made.status().lag_s), WAIT_S, "the TTL is archived")


def test_alarms_are_not_restored(make_server, tmp_path):
    """They may have been disarmed since the base."""
    objects, server = MemoryBucket(), make_server()
    with Client(server.endpoint) as client:
        client.call("Alarm", rpc.AlarmRequest(action="ACTIVATE", memberID=1, alarm="NOSPACE"))
        with recording(server, objects):
            reaches(objects, 1)
    archive = Archive(objects)
    assert list(objects.segment(objects.catalog.newest.bases[0].path).bucket("alarm"))
    assert not restored_buckets(objects)[0]["alarm"]
    assert not prepare(archive, archive.point(), tmp_path, lambda *_: None).warnings


def test_a_writer_without_its_cluster_releases_the_lock(make_server):
    """Another writer may still reach the cluster."""
    objects, server = MemoryBucket(), make_server()
    with recording(server, objects, timeout_s=1.0) as (made, _):
        reaches(objects, 1)
        server.kill()
        wait_for(lambda: read_claim(objects, 1).is_released, WAIT_S, "the lock is free")
        wait_for(lambda: made.status().lag_s > 0, WAIT_S, "the lag grows")


def test_an_outage_of_an_hour_and_a_jump_of_the_clock_lose_nothing(make_server, monkeypatch):
    """The buffer fills up, and the lag keeps growing. Afterwards, the watch continues where it has ended."""
    monkeypatch.setattr(recorder, "BUFFER_SIZE_BYTES_MAX", 20_000)
    monkeypatch.setattr(job, "RETRY_S", 0.01)
    objects, server, chance, passed_ms, jump_ms = MemoryBucket(), make_server(), random.Random(1), 0, 0

    def clocks():
        monotonic_ms = passed_ms  # read once: the test changes it on another thread
        return recorder.Now(BEGAN_MS + monotonic_ms + jump_ms, monotonic_ms)

    with Client(server.endpoint) as client, recording(server, objects, clocks=clocks) as (made, log):
        reaches(objects, before := client.put("a", "before"))
        objects.is_down = True
        for minute in range(60):
            client.put(f"minute/{minute}", chance.randbytes(2000))
            if not minute:
                wait_for(lambda: made.status()[2:4] == (1, before), WAIT_S, "the first change is received")
            passed_ms += 60_000
        wait_for(lambda: made.status().lag_revisions == 60, WAIT_S, "the lag includes changes beyond the buffer")
        assert made.status().lag_s == 3600
        objects.is_down = False
        wait_for(lambda: made.status()[:4] == (True, 0, 0, before + 60), WAIT_S, "the archive has caught up")

        for jump_ms in (-600_000, 86_400_000):
            reaches(objects, client.put("a", jump_ms))
    times_ms = [Archive(objects).point(before + count).time_ms - BEGAN_MS for count in (61, 62)]
    assert times_ms == [3_600_000, 90_000_000]
    assert [event["by_s"] for _, event in log if "clock was changed" in event["event"]] == [-600, 87_000]
    assert (objects.catalog.gaps, len(objects.catalog.timelines)) == ((), 1)
    assert_equal(server, objects, before + 30)
    assert_equal(server, objects)


def test_a_writer_that_starts_during_an_outage_reports_no_small_lag(make_server, monkeypatch):
    monkeypatch.setattr(job, "RETRY_S", 0.01)
    objects, server = MemoryBucket(), make_server()
    objects.is_down = True
    with recording(server, objects) as (made, _):
        wait_for(lambda: made.status().failing_count, WAIT_S, "an attempt has failed")
        assert made.status().lag_s == float("inf")
        objects.is_down = False
        wait_for(lambda: made.status()[:2] == (True, 0), WAIT_S, "the archive has caught up")
