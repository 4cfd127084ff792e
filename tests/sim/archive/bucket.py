"""A bucket in memory that denies, expires, delays and damages."""

from actcd.archive.buckets.objects import Objects
from actcd.archive.errors import Denied, NoSuchObject, ObjectExists, ObjectsError
from actcd.archive.format.catalog import Catalog, parse

_UNRECORDED_ENTRIES = 30
"""Writers read the index of the raft log only at intervals."""


class SimulatedBucket:
    def __init__(self, scheduler):
        self.scheduler = scheduler
        self.objects = {}
        self.written_s = {}
        self.is_down = self.denies_deletes = self.denies_overwrites = False
        self.delay_chance = 0.0
        self.harmed_s = None
        """When an object was last damaged, or has expired."""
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

    def expire(self, age_s):
        for path in [each for each in self.objects if self.scheduler.now_s - self.written_s[each] > age_s]:
            del self.objects[path]
            self.harmed_s = self.scheduler.now_s
        for timeline in self.began_s.keys() - {each.number for each in Catalog.of(Access(self).list()).timelines}:
            del self.began_s[timeline]  # its number may be used again
            self.stores.pop(timeline, None)


class Access(Objects):
    """The bucket as one process sees it. *store* returns the store of a writer."""

    def __init__(self, bucket, store=None, *, slow_s=0.0):
        super().__init__("simulated:")
        self._bucket = bucket
        self._store = store
        self._slow_s = slow_s
        """One request of a reader takes this long."""

    def _request(self):
        bucket, scheduler = self._bucket, self._bucket.scheduler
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
        return [
            (path, len(data)) for path, data in self._bucket.objects.items() if path.startswith(folder) and path > after
        ]

    def size(self, path):
        return len(self.get(path))

    def get(self, path):
        self._request()
        if path not in self._bucket.objects:
            raise NoSuchObject(f"{path} does not exist")
        return self._bucket.objects[path]

    def get_range(self, path, start, size_bytes):
        return self.get(path)[start : start + size_bytes]

    def put(self, path, data, *, is_new=False):
        data, bucket = data if isinstance(data, bytes) else data.read_at(0, 1 << 40), self._bucket
        self._request()
        if is_new and path in bucket.objects:
            raise ObjectExists(f"{path} exists")
        if bucket.denies_overwrites and path in bucket.objects:
            raise Denied(f"{path} is retained")
        bucket.objects[path], bucket.written_s[path] = data, bucket.scheduler.now_s
        if path[:4].isdigit():
            bucket.began_s.setdefault(int(path[:4]), bucket.scheduler.now_s)
        if (entry := parse(path)) and self._store is not None:
            bucket.note_writer(entry.timeline, self._store())

    def put_new(self, path, data):
        self.put(path, data, is_new=True)

    def delete(self, paths):
        for path in paths:
            self._request()
            if self._bucket.denies_deletes and self._store is not None:
                raise Denied("deletion is not permitted")
            self._bucket.objects.pop(path, None)
