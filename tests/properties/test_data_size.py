"""The size that the quota limits equals a recount after every step, and depends only on the data."""

from random import Random

import pytest

from actcd.cli.data.restore import raise_revision
from actcd.core.membership.member import Member
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.types import Term
from actcd.storage.bbolt.export import export
from actcd.storage.bbolt.load import import_into
from actcd.storage.leveldb import open_leveldb
from actcd.storage.received_snapshot import replace_store
from actcd.storage.records import cleaning, log
from tests.e2e.differential import seeds
from tests.support.data_sizes import recount
from tests.support.entries import Log, make_applier

VALUE_SIZES_BYTES = (0, 5, *range(105, 120), 2000, *range(16_360, 16_380))
"""They include the sizes at which the length of a record takes another byte."""


class History:
    """A store on disk that is disturbed, and one in memory that gets the same entries."""

    def __init__(self, folder, seed):
        self.chance, self.folder, self.path = Random(seed), folder, folder / "db"
        self.disturbed, self.control = make_applier(open_leveldb(self.path, durable=False)), make_applier()
        self.log, self.entries, self.sealed = Log(), [], None

    def request(self):
        chance = self.chance
        name, lease = f"name{chance.randrange(3)}", chance.randrange(1, 4)
        key, other = (b"key%d" % number + b"x" * (number % 3 * 60) for number in chance.sample(range(12), 2))
        put = {"key": key, "value": bytes(chance.choice(VALUE_SIZES_BYTES)), "lease": chance.choice((0, lease))}
        delete = {"key": other, "range_end": chance.choice((b"", b"key5"))}
        operations = [{"request_delete_range": delete}, {"request_put": put}, {"request_delete_range": {"key": key}}]
        revision = self.control.store.revision - chance.randrange(4)
        return chance.choice(
            [
                *[{"put": put}] * 8,
                *[{"compaction": {"revision": revision}}] * 2,
                {"delete_range": delete},
                {"txn": {"success": operations[: chance.choice((2, 3))]}},
                {"lease_grant": {"ID": lease, "TTL": 1000}},
                {"lease_checkpoint": {"checkpoints": [{"ID": lease, "remaining_TTL": 500}]}},
                {"lease_revoke": {"ID": lease}},
                {"auth_user_add": {"name": name, "options": {"no_password": True}}},
                {"auth_user_grant_role": {"user": name, "role": name}},
                {"auth_user_delete": {"name": name}},
                {"auth_role_add": {"name": name}},
                {"auth_role_grant_permission": {"name": name, "perm": {"key": key}}},
                {"auth_role_delete": {"role": name}},
            ]
        )

    def apply(self):
        for _ in range(self.chance.randrange(1, 8)):
            self.entries.append(self.log.request(**self.request())[0])
            self.control.apply(self.entries[-1:], Term(1))
            self.disturbed.apply(self.entries[-1:], Term(1))

    def change_a_member(self):
        """Entries would need a valid configuration. The write is flushed, because no entry could repeat it."""
        member = Member.new(self.chance.choice(("a", "long name")), ["http://127.0.0.1:1"], "token")
        is_removed = self.chance.random() < 0.3
        for applier in (self.control, self.disturbed):
            if is_removed:
                applier.store.bucket_delete(Bucket.MEMBERS, member.hex_id.encode())
            else:
                applier.store.bucket_put(Bucket.MEMBERS, member.hex_id.encode(), member.to_json())
        self.flush()

    def remove(self):
        self.disturbed.store.compaction_step(self.chance.choice((1, 3, 100)))

    def write(self):
        """Take the next of the writer's three steps."""
        if self.sealed is None:
            self.sealed = self.disturbed.store.seal()
        elif not self.sealed.written:
            self.sealed.write()
        else:
            self.disturbed.store.settle()
            self.sealed = None

    def flush(self):
        while self.sealed is not None:
            self.write()
        self.disturbed.store.flush()

    def clean(self):
        self.disturbed.store.backend.collect_garbage(1.0)

    def defragment(self):
        self.flush()
        self.disturbed.store.backend.compact()

    def crash(self):
        self.disturbed.store.backend.close()
        self.disturbed, self.sealed = make_applier(open_leveldb(self.path, durable=False)), None
        self.disturbed.apply(self.entries, Term(1))

    def restart(self):
        self.flush()
        self.crash()

    def snapshot_of(self, applier):
        applier.store.flush()
        export(applier.store.view(), path := self.folder / f"snapshot{self.chance.random()}")
        return path

    def install(self):
        self.flush()
        replace_store(self.snapshot_of(self.control), self.disturbed.store.backend, b"{}")
        self.disturbed.restart()

    def restore(self):
        self.flush()
        snapshot = self.snapshot_of(self.disturbed)
        self.disturbed.close()
        self.path = snapshot.with_name(f"{snapshot.name}.db")
        import_into(snapshot, backend := open_leveldb(self.path, durable=False))
        self.disturbed = make_applier(backend)

    def bump(self):
        """A restore that raises the revision."""
        self.flush()
        for applier in (self.control, self.disturbed):
            applier.store.flush()
            raise_revision(applier.store.backend, 1000)
            applier.restart()


def finish_removal(applier):
    while not applier.store.compaction_step(1000):
        pass


@pytest.mark.parametrize("seed", seeds(range(12)))
def test_the_count_is_exact_and_equal_at_members_with_equal_data(seed, tmp_path, monkeypatch):
    monkeypatch.setattr(log, "SEGMENT_SIZE_BYTES", 40_000)
    monkeypatch.setattr(cleaning, "SEGMENT_SIZE_BYTES", 40_000)
    history = History(tmp_path, seed)
    rare = (history.crash, history.restart, history.install, history.restore, history.defragment)
    frequent = (history.apply, history.apply, history.remove, history.write)
    steps = (*frequent * 6, *rare, history.clean, history.clean, history.change_a_member)
    try:
        for step in (history.apply, *history.chance.choices(steps, k=250), history.bump, history.apply):
            step()
            assert history.disturbed.data_bytes == recount(history.disturbed.store.staging), step
            finish_removal(history.control)
            if not history.disturbed.store.compaction.running:
                assert history.disturbed.data_bytes == history.control.data_bytes, step
    finally:
        history.disturbed.store.backend.close()
