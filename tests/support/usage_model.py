"""The plainest count of a store's space, and random requests, for tests of `actcd du` and of limits."""

from collections import defaultdict

from actcd.core.usage.disk_usage import Usage
from actcd.proto import rpc_pb2 as pb
from actcd.proto.kv_pb2 import KeyValue

PIECES = (b"/", b"/", b"/", b"a", b"b", b"registry", b"\x00", b"\xff", b"<b>", b"\x1b[2J", "ö".encode())


def random_key(random):
    return b"".join(random.choices(PIECES, k=random.randint(1, 6)))


def random_put(random, keys):
    size = random.choice((0, 1, 100, 110, 120, 130, 16_360, int(random.paretovariate(0.7)) % 40_000))
    return pb.PutRequest(key=random.choice(keys), value=bytes(size))


def random_txn(random, keys):
    """Return a transaction that puts some of *keys*, or deletes one or a range."""
    if random.random() < 0.8:
        puts = {put.key: put for put in (random_put(random, keys) for _ in range(random.randint(1, 4)))}
        return pb.TxnRequest(success=[pb.RequestOp(request_put=put) for put in puts.values()])
    key = random.choice(keys)
    deletion = pb.DeleteRangeRequest(key=key, range_end=random.choice((b"", key + b"\xff")))
    return pb.TxnRequest(success=[pb.RequestOp(request_delete_range=deletion)])


def counted(records, prefix=b"", depth=0, compact_revision=-1):
    """Return the usage of *prefix* and of all prefixes below it, by name, given the items of etcd's bucket "key".

    Versions that have ended at or before *compact_revision* do not count.
    """
    live, stored = {}, defaultdict(int)
    for revision, kv in records:
        key = KeyValue.FromString(kv).key
        if kv and key.startswith(prefix):
            live[key] = 0 if len(revision) > 17 else len(kv)
            stored[key] = live[key] if int.from_bytes(revision[:8]) <= compact_revision else stored[key] + len(kv)
    found = {prefix: Usage(prefix, 0, 0, 0, 0)}
    for key, size in live.items():
        if not stored[key]:
            continue
        names = [prefix]
        while len(names) <= depth and b"/" in key[len(names[-1]) + 1 :]:
            names.append(key[: key.index(b"/", len(names[-1]) + 1) + 1])
        for level, name in enumerate(names):
            _, _, keys, live_bytes, history_bytes = found.get(name, Usage(name, level, 0, 0, 0))
            found[name] = Usage(name, level, keys + bool(size), live_bytes + size, history_bytes + stored[key] - size)
    return found
