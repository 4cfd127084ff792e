"""Archives for tests, written from a store in memory as the recorder writes them from a cluster."""

from __future__ import annotations

import io

import google_crc32c

from actcd.archive.format.catalog import BASE, CHANGES, Entry
from actcd.archive.format.layout import Checkpoint, Lease, Position, Stamp
from actcd.archive.format.segment_writer import SegmentWriter
from actcd.archive.timelines.identity import ensure_archive
from actcd.archive.timelines.origin import TimelineOrigin, origin_path
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import Bucket, record_revision
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import hash_kv

BEGAN_MS = 1_734_928_000_000
STEP_MS = 1000
"""Each revision is made a second after the one before."""


def time_of(revision):
    return BEGAN_MS + revision * STEP_MS


class Source:
    """A store whose history is archived to *objects* on request."""

    def __init__(self, objects=None, timeline=1, cluster_id=0xCDF818194E3A8C32):
        self.store = Store.open(MemoryBackend())
        self.objects = objects
        self.timeline = timeline
        self.archived = 0
        self.stamp = Stamp()
        self._leases = []
        if objects is not None:
            ensure_archive(objects, cluster_id, "2024-12-23T04:26:40+00:00")

    @property
    def revision(self):
        return self.store.revision

    def begin(self, time_ms, *, is_restored, ended_ms=0):
        """Store the origin. All earlier timelines have ended by then, or at *ended_ms*."""
        ends = dict.fromkeys(range(1, self.timeline), ended_ms or time_ms)
        origin = TimelineOrigin(time_ms, Position(4, 1), ends, 1, is_restored)
        self.objects.put(origin_path(self.timeline), origin.encode())
        return self

    def write(self, *puts, deletes=(), lease=0):
        """Make one revision: delete keys, then put pairs of key and value."""
        transaction = self.store.transaction()
        for key in deletes:
            transaction.delete_range(key, b"")
        for key, value in puts:
            transaction.put(key, value, lease)
        transaction.end()
        self.store.flush()
        return self.revision

    def grant(self, lease, ttl_s):
        self._leases.append(Lease(lease, ttl_s))

    def compact(self, revision, *, removes=True):
        """Compact the store. Without *removes*, its superseded rows remain, as right after a compaction."""
        self.store.begin_compaction(revision)
        while removes and not self.store.compaction_step(1000):
            pass
        self.store.flush()

    def segment(self, first_revision=0):
        """Return a segment of the rows from *first_revision* on; from 0 on with the other buckets: a base."""
        out = io.BytesIO()
        view = self.store.view()
        writer = SegmentWriter(
            out.write,
            compact_revision=view.compact_revision,
            first_revision=first_revision or max(view.compact_revision, 1),
            block_size_bytes=300,
        )
        writer.stamp = self.stamp
        for at, kv in view.revisions(first_revision):
            main, sub, tombstone = record_revision(b"r" + at)
            writer.add(main, sub, tombstone, kv)
        for revision in range(first_revision or self.revision, self.revision + 1):
            writer.add_time(revision, time_of(revision))
        if first_revision:
            for lease in self._leases:
                writer.add_lease(lease)
        else:
            for bucket in Bucket:
                writer.add_bucket(bucket.bucket_name, view.bucket_items(bucket))
            made = hash_kv(view, 0, google_crc32c.extend)
            writer.add_checkpoint(Checkpoint(made.revision, made.compact_revision, made.hash))
        made = writer.finish(self.revision)
        self._leases = []
        self.archived = self.revision
        return Entry(
            made.first_revision,
            made.last_revision,
            time_of(made.last_revision),
            self.timeline,
            CHANGES if first_revision else BASE,
        ), out.getvalue()

    def save(self, first_revision=0, time_ms=0):
        """Archive the changes since *first_revision*, or a base. *time_ms* replaces its time."""
        entry, data = self.segment(first_revision)
        entry = entry._replace(time_ms=time_ms or entry.time_ms)
        self.objects.put(entry.path, data)
        return entry

    def save_changes(self):
        return self.save(self.archived + 1)
