"""Copies a prefix to another etcd, and keeps the copy current."""

from dataclasses import dataclass

from actcd.client import Client, Delete, Get, Key, Put
from actcd.extension import ExtensionActor

BATCH = 100  # etcd accepts 128 operations and 1.5 MiB in a transaction: lower this for large values


class Mirror(ExtensionActor):
    leader_only = True

    @dataclass(frozen=True)
    class Options:
        prefix: str
        to: list[str]
        fence: str  # a key of the target, outside the prefix; delete it after a restore of the source

    def setup(self):
        self.options = self.node.options
        self.target = Client(self.options.to)
        self.node.follow(self.options.prefix, self.copy, cursor=",".join(self.options.to), previous=False)

    def teardown(self):
        self.target.close()

    def copy(self, changes):
        # A request can arrive late, as from a former leader. The target ignores it if it has seen a later position.
        position = f"{self.node.term:020}/{changes.revision:020}"
        # The key of a lock is named after its lease. A copy has none, and would hold the lock for ever.
        events = [each for each in changes.events if not (each.lease and each.key.endswith(f"/{each.lease:x}"))]
        writes = [Delete(event.key) if event.is_delete else Put(event.key, event.value) for event in events]
        if changes.is_reload:
            self.write(position, [])  # no late request may add a key after the next line
            copied = {item.key for item in self.target.range(prefix=self.options.prefix, keys_only=True)}
            writes += [Delete(key) for key in copied - {event.key for event in events}]
        for start in range(0, len(writes), BATCH):
            self.write(position, writes[start : start + BATCH])

    def write(self, position, writes):
        fence = self.options.fence
        late = self.target.txn(
            when=[Key(fence).value > position], then=[Get(fence)], otherwise=[Put(fence, position), *writes]
        )
        if late and (seen := late.item(0)) and int(seen.text.partition("/")[0]) > self.node.term:
            raise RuntimeError(f"{fence} has a later term: after a restore of the source, delete it in the target")
