"""A bucket in memory that denies, expires, delays, throttles and damages, and counts its requests."""

from bisect import bisect_right
from collections import Counter

from actcd.archive.buckets.objects import Objects
from actcd.archive.buckets.retries import Retries
from actcd.archive.errors import Busy, ColdObject, Denied, NoSuchObject, ObjectExists, ObjectsError
from actcd.archive.format.catalog import Catalog, parse

TIMEOUT_S = 30
LISTED_COUNT_MAX = 100_000
_UNRECORDED_ENTRIES = 30
"""Writers read the index of the raft log only at intervals."""


class SimulatedBucket:
    def __init__(self, scheduler):
        self.scheduler = scheduler
        self.objects = {}
        self.written_s = {}
        self.is_down = self.denies_deletes = self.denies_overwrites = False
        self.delay_chance = 0.0
        self.busy_until_s = 0.0
        self.page_count = Objects.page_count
        self.versions = Counter()
        self.versions_max = None
        self.refuses_upload = lambda _path: False
        self.cold = set()
        self.is_azure = False
        """Azure replaces no cold object."""
        self.loses_response = lambda _path: False
        """Whether an upload is stored, but answered with a timeout."""
        self.old_names = []
        """Sorted sequences of further names, which only appear in listings. They stand for earlier days."""
        self.counts = Counter()
        self.harmed_s = None
        """When an object was last damaged, or has expired or become cold."""
        self.began_s = {}
        """By timeline."""
        self.stores = {}
        """Those whose writers have written segments, by timeline."""
        self._indexes = {}

    def note_writer(self, timeline, store):
        """A restored store must not continue a timeline, unless its raft log has grown as long as the recorded one."""
        stores = self.stores.setdefault(timeline, [])
        if store not in stores:
            if stores and store.log != stores[-1].log and store.index + _UNRECORDED_ENTRIES < self._indexes[timeline]:
                self.scheduler.crashes.append(AssertionError(f"{store.name} has taken over timeline {timeline}"))
            stores.append(store)
        self._indexes[timeline] = store.index

    def damage(self, path, chance):
        data = bytearray(self.objects[path])
        if chance.random() < 0.3:
            del data[chance.randrange(len(data)) :]
        elif data:
            data[chance.randrange(len(data))] ^= 1
        self.objects[path], self.harmed_s = bytes(data), self.scheduler.now_s

    def is_at_limit(self, path):
        return self.versions_max is not None and self.versions[path] >= self.versions_max

    @property
    def has_frozen_lock(self):
        return self.denies_overwrites or any(self.is_at_limit(f"{each:04}/writer.json") for each in self.began_s)

    def names(self, folder, after, count_max):
        """Return the first names of a listing."""
        found = [path for path in self.objects if path.startswith(folder) and path > after]
        for old in self.old_names:
            if old[0].startswith(folder):
                indexes = range(bisect_right(old, after), len(old))
                found += [old[index] for index in indexes[:count_max]]
        return sorted(found)[:count_max]

    def older_than(self, age_s):
        return [path for path in self.objects if self.scheduler.now_s - self.written_s[path] > age_s]

    def expire(self, age_s):
        for path in self.older_than(age_s):
            del self.versions[path]
            del self.objects[path]
            self.cold.discard(path)
            self.harmed_s = self.scheduler.now_s
        for timeline in self.began_s.keys() - {each.number for each in Catalog.of(Access(self).list()).timelines}:
            del self.began_s[timeline]  # its number may be used again
            self.stores.pop(timeline, None)


class Access(Objects):
    """The bucket as one process sees it. *store* returns the store of a writer."""

    def __init__(self, bucket, store=None, *, slow_s=0.0, on_wait=lambda _: None):
        super().__init__("simulated:")
        self._bucket = bucket
        self._store = store
        self._slow_s = slow_s
        """One request of a reader takes this long."""
        self._retries = Retries(TIMEOUT_S, on_wait, lambda: bucket.scheduler.now_s, bucket.scheduler.run)
        self.page_count = bucket.page_count

    def _request(self):
        if self._store is None:
            self._retries.run(self._attempt)
        else:
            self._attempt()

    def _attempt(self):
        bucket, scheduler = self._bucket, self._bucket.scheduler
        bucket.counts["requests"] += 1
        if scheduler.now_s < bucket.busy_until_s:
            raise Busy("SlowDown")
        if self._store is None:
            if self._slow_s and scheduler.chance.random() < 0.15:
                slow_s, self._slow_s = self._slow_s, 0.0
                scheduler.run(slow_s)
        elif bucket.is_down:
            raise ObjectsError("the bucket is down")
        elif bucket.delay_chance and scheduler.depth < 3 and scheduler.chance.random() < bucket.delay_chance:
            scheduler.run(scheduler.chance.uniform(0, 8))

    def list(self, folder="", after=""):
        self._request()
        bucket = self._bucket
        names = bucket.names(folder, after, LISTED_COUNT_MAX)
        assert len(names) < LISTED_COUNT_MAX, "the old days are listed"
        bucket.counts["requests"] += len(names) // self.page_count
        return [(path, len(bucket.objects.get(path, b""))) for path in names]

    def page(self, folder="", after=""):
        self._request()
        return self._bucket.names(folder, after, self.page_count)

    def size(self, path):
        self._request()
        if path not in self._bucket.objects:
            raise NoSuchObject(f"{path} does not exist")
        return len(self._bucket.objects[path])

    def get(self, path):
        self.size(path)
        if path in self._bucket.cold:
            raise ColdObject.of(self.url, path)
        return self._bucket.objects[path]

    def get_range(self, path, start, size_bytes):
        return self.get(path)[start : start + size_bytes]

    def put(self, path, data, *, is_new=False):
        data, bucket = data if isinstance(data, bytes) else data.read_at(0, 1 << 40), self._bucket
        bucket.counts["uploaded bytes"] += len(data)
        self._request()
        if is_new and path in bucket.objects:
            raise ObjectExists(f"{path} exists")
        if bucket.denies_overwrites and path in bucket.objects:
            raise Denied(f"{path} is retained")
        if bucket.is_azure and path in bucket.cold:
            raise ColdObject.of(self.url, path)
        if bucket.refuses_upload(path) or (path.endswith("writer.json") and bucket.is_at_limit(path)):
            raise ObjectsError(f"{path} is refused")
        bucket.versions[path] += 1
        bucket.cold.discard(path)
        bucket.objects[path], bucket.written_s[path] = data, bucket.scheduler.now_s
        if path[:4].isdigit():
            bucket.began_s.setdefault(int(path[:4]), bucket.scheduler.now_s)
        if (entry := parse(path)) and self._store is not None:
            bucket.note_writer(entry.timeline, self._store())
        if self._store is not None and bucket.loses_response(path):
            raise Busy("OperationTimedOut")

    def put_new(self, path, data):
        self.put(path, data, is_new=True)

    def delete(self, paths):
        for path in paths:
            self._request()
            if self._bucket.denies_deletes and self._store is not None:
                raise Denied("deletion is not permitted")
            self._bucket.objects.pop(path, None)
            self._bucket.cold.discard(path)
