"""A job at the leader: keeps only the newest keys below a prefix."""

from dataclasses import dataclass

from prometheus_client import Counter

from actcd.client import Delete, Key
from actcd.extension import ExtensionActor


class Janitor(ExtensionActor):
    leader_only = True

    @dataclass(frozen=True)
    class Options:
        prefix: str
        keep: int = 100
        every_s: float = 60

    def setup(self):
        self.deleted = Counter("janitor_deleted_keys", "Keys that were deleted.", registry=self.node.registry)
        self.node.every(self.node.options.every_s, self.sweep)

    def sweep(self):
        items = self.client.range(prefix=self.node.options.prefix, keys_only=True)
        for item in sorted(items, key=lambda item: -item.mod_revision)[self.node.options.keep :]:
            if self.client.txn(when=[Key(item.key).mod_revision == item.mod_revision], then=[Delete(item.key)]):
                self.deleted.inc()
                self.node.logger.info("deleted an old key", event="janitor-deleted", key=item.key)
