"""A request concerns a guard exactly if it can change a key below the guard's prefix."""

from itertools import product

from actcd.core.apply.guarded import overlaps, touches
from actcd.core.wire import tags
from actcd.proto.rpc_pb2 import TxnRequest


def keys(length_max):
    return [bytes(key) for length in range(1, length_max + 1) for key in product(b"\0a\xff", repeat=length)]


def test_overlaps_agrees_with_trying_every_key():
    every = keys(3)
    for key, end, prefix in product(keys(2), [b"", *keys(2)], [b"", *keys(2)]):
        inside = [each for each in every if key <= each and (end == b"\0" or each < end)] if end else [key]
        assert overlaps(key, end, prefix) == any(each.startswith(prefix) for each in inside), (key, end, prefix)


def test_a_write_is_found_in_each_branch_of_each_level():
    paths = [path for depth in (1, 2, 3) for path in product(("success", "failure"), repeat=depth)]
    for path, kind, key in product(paths, ("put", "delete_range", "range"), (b"/guarded/a", b"/free/a")):
        operation = {f"request_{kind}": {"key": key}}
        for branch in path:
            operation = {"request_txn": {branch: [{"request_put": {"key": b"/other"}}, operation]}}
        body = TxnRequest(**operation["request_txn"]).SerializeToString()
        assert touches(tags.ENTRY_TXN, body, (b"/guarded/",)) == (kind != "range" and key == b"/guarded/a"), operation
