"""The keys and values of the loads. They are the same in each run."""

from collections.abc import Callable, Iterable, Mapping
from random import Random
from typing import Final, NamedTuple

from actcd.core.prefixes import prefix_end
from actcd.proto import rpc_pb2 as pb

PREFIX: Final = b"/registry/pods/"
END: Final = prefix_end(PREFIX)

KEY_SHAPES: Final[Mapping[str, Callable[[Random, int], bytes]]] = {
    "pods": lambda random, _: b"team-%03d/app-%016x" % (random.randrange(200), random.getrandbits(64)),
    "numbers": lambda _, at: b"%09d" % at,
    "long": lambda random, at: b"%x/%b%016x" % (at % 7, b"folder/" * 30, random.getrandbits(64)),
}


class Data(NamedTuple):
    """The size and the shape of a store."""

    n: int
    """The number of keys. All loads are multiples of it."""
    value_bytes: int
    key_shape: str

    def keys(self, count: int, prefix: bytes = PREFIX) -> list[bytes]:
        """Return the first *count* keys."""
        random = Random(1)
        return [prefix + KEY_SHAPES[self.key_shape](random, at) for at in range(count)]

    def puts(self, count: int, prefix: bytes = PREFIX) -> list[pb.RequestOp]:
        return puts(self.keys(count, prefix), self.value_bytes)


def puts(keys: Iterable[bytes], value_bytes: int, lease: int = 0) -> list[pb.RequestOp]:
    """Return puts of values that can be compressed to half."""
    random = Random(2)
    values = iter(lambda: random.randbytes(value_bytes // 2).hex().encode(), None)
    return [pb.RequestOp(request_put=pb.PutRequest(key=key, value=next(values), lease=lease)) for key in keys]


def whole(**fields: object) -> pb.RangeRequest:
    """Return a read of all keys below PREFIX."""
    return pb.RangeRequest(key=PREFIX, range_end=END, **fields)  # type: ignore[arg-type]  # any of its fields
