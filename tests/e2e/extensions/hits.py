"""An extension that uses only messages: `handle`, `node.put` and their like, and a list of `pages`."""

from dataclasses import dataclass

from actcd.extension import OK, CallResult, ExtensionActor, PageRequest, StreamEnded, WatchUpdate


@dataclass(frozen=True)
class HitsOptions:
    prefix: str  # required, because it has no default
    counter: str = "hits"


class HitsActor(ExtensionActor):
    """Counts changes below a prefix.  If a put fails it crashes, and continues from the count in the store."""

    Options = HitsOptions
    pages = ("/hits",)

    def setup(self) -> None:
        options = self.node.options
        self.prefix = options.prefix.encode()
        self.counter = options.counter.encode()
        self.count = 0
        self.reading = self.node.range(self.counter)

    def handle(self, message: object) -> None:
        match message:
            case CallResult(token=token, response=response) if token == self.reading:
                revision = response.header.revision
                if response.kvs:
                    # Resume after the last counted change, so that changes during a restart are counted, too.
                    self.count, revision = map(int, response.kvs[0].value.split())
                self.watch(revision + 1)
            case WatchUpdate(response=response) if response.events:
                self.count += len(response.events)
                revision = response.events[-1].kv.mod_revision
                self.node.put(self.counter, f"{self.count} {revision}".encode())
            case StreamEnded(compact_revision=revision, status=status):
                if not revision:
                    raise RuntimeError(f"the watch has ended: {status}")
                self.watch(revision)  # earlier changes are compacted
            case CallResult(status=status) if status != OK:
                raise RuntimeError(f"cannot count: {status}")
            case PageRequest():
                self.node.answer_http(message, 200, f"{self.count}\n".encode())

    def watch(self, start_revision: int) -> None:
        self.node.watch(self.prefix, next_prefix(self.prefix), start_revision=start_revision)


def next_prefix(prefix: bytes) -> bytes:
    """Return the end of the range of keys that begin with *prefix*."""
    return prefix[:-1] + bytes((prefix[-1] + 1,))
