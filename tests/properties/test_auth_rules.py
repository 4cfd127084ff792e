"""Random users and roles: the rules for reads, writes, watches and transactions, compared with a check of every key."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from itertools import product
from typing import TYPE_CHECKING

from hypothesis import given
from hypothesis import strategies as st

from actcd.core.apply.auth import check_delete, check_put, check_txn
from actcd.core.auth.permissions import READ, READWRITE, WRITE, Permission
from actcd.core.auth.rules import ANONYMOUS, AuthInfo, AuthRules, Role, User
from actcd.core.errors import EtcdError, PermissionDenied
from actcd.core.lease.lease_store import LeaseStore
from actcd.core.mvcc.key_encoding import FROM_KEY
from actcd.proto.rpc_pb2 import (
    Compare,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    TxnRequest,
    WatchRequest,
)
from actcd.services.rpc.watch import WatchStream
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeStream

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

ALPHABET = (b"\0", b"a", b"b")
KEYS = [b"".join(letters) for length in (1, 2, 3) for letters in product(ALPHABET, repeat=length)]
"""All keys that the naive check tries, in no particular order."""

keys = st.sampled_from(KEYS)
range_ends = st.one_of(st.just(b""), st.just(FROM_KEY), keys)
permissions = st.builds(Permission, st.sampled_from((READ, WRITE, READWRITE, 3)), keys, range_ends)
ranges = st.tuples(keys, range_ends)
user_permissions = st.lists(permissions, max_size=6)


def rules_for(granted: Sequence[Permission]) -> tuple[AuthRules, AuthInfo]:
    """Return rules with one user, whose permissions are divided between two roles."""
    roles = [Role("one", tuple(granted[::2])), Role("two", tuple(granted[1::2]))]
    users = [User("user", b"", ("one", "two", "gone")), User("root", b"", ("root",))]
    rules = AuthRules(True, 5, {user.name: user for user in users}, {role.name: role for role in roles})
    return rules, AuthInfo("user", 5)


def passes(check: Callable[[], None]) -> bool:
    """Return whether *check* raises no error."""
    try:
        check()
    except PermissionDenied:
        return False
    return True


def allowed(rules: AuthRules, identity: AuthInfo, range_: tuple[bytes, bytes], access: int) -> bool:
    """Return whether the rules permit *identity* to access *range_*."""
    return passes(lambda: rules.check_key(identity, *range_, access))


def in_range(key: bytes, range_: tuple[bytes, bytes]) -> bool:
    """Return whether *key* is in [key, range_end), as requests define it."""
    start, end = range_
    return key == start if not end else key >= start and (end == FROM_KEY or key < end)


def naively(granted: Sequence[Permission], range_: tuple[bytes, bytes], access: int) -> bool:
    """Return whether the permissions cover every possible key of *range_*.

    There are other keys between two neighbours in KEYS. Intervals end only at bounds of a permission or of the range,
    so one key right after each bound represents the keys that follow it, and one key after all others represents the
    open end.
    """
    bounds = {bound for each in (*granted, Permission(access, *range_)) for bound in each[1:] if bound != FROM_KEY}
    probes = {probe for key in (*KEYS, *bounds) if key for probe in (key, key + b"\0", key + b"\x01")} | {b"\xff" * 9}
    wanted = [key for key in probes if in_range(key, range_)]
    return all(any(in_range(key, each[1:]) for each in granted if each.type in {access, READWRITE}) for key in wanted)


@given(user_permissions, ranges, st.sampled_from((READ, WRITE)))
def test_a_range_is_allowed_if_each_of_its_keys_is(
    granted: list[Permission], range_: tuple[bytes, bytes], access: int
) -> None:
    """Merging permissions must give the same result as checking every key."""
    key, range_end = range_
    if range_end and range_end != FROM_KEY and range_end <= key:
        return  # without keys, either result reveals nothing
    rules, identity = rules_for(granted)
    assert allowed(rules, identity, range_, access) == naively(granted, range_, access)


@given(user_permissions, ranges)
def test_watching_a_range_needs_the_permission_to_read_it(
    granted: list[Permission], range_: tuple[bytes, bytes]
) -> None:
    """A watch shows the same data as a read, so an open range must have the same meaning in both."""
    rules, identity = rules_for(granted)
    node, stream = FakeNode(), FakeStream()
    node.auth, node.identity = rules, identity
    request = WatchRequest()
    request.create_request.key, request.create_request.range_end = range_
    WatchStream(node, stream).on_message(request.SerializeToString())
    _, _, _, user, refusal = node.watches.told[-1]
    assert user == "user"
    reads = allowed(rules, identity, range_, READ)
    assert refusal == ("" if reads else "rpc error: code = PermissionDenied desc = etcdserver: permission denied")


def test_every_change_that_takes_a_right_from_a_user_is_noticed():
    """Only the watches of these users are checked again. This tries all pairs of some similar rules."""
    some = [Permission(kind, b"a", end) for kind in (READ, WRITE, READWRITE) for end in (b"", b"c")]
    states = []
    for held, granted in product((None, (), ("one",), ("two",), ("root",)), (None, *product(some), (some[0], some[3]))):
        users = {} if held is None else {"user": User("user", b"", held)}
        roles = {"two": Role("two")} | ({} if granted is None else {"one": Role("one", granted)})
        rules = AuthRules(True, 5, users, roles)
        asked = product(((b"a", b""), (b"b", b"")), (READ, WRITE))
        states.append((rules, {right for right in asked if allowed(rules, AuthInfo("user", 5), *right)}))
    for (before, had), (after, has) in product(states, repeat=2):
        if had - has:
            assert after.users_with_less(before) == {"user"}, (before.users, before.roles, after.users, after.roles)


def operations() -> st.SearchStrategy[RequestOp]:
    """Generate operations of a transaction, nested up to two levels deep."""
    single = st.one_of(
        st.builds(lambda range_: _op(RangeRequest(key=range_[0], range_end=range_[1])), ranges),
        st.builds(lambda key, prev: _op(PutRequest(key=key, prev_kv=prev)), keys, st.booleans()),
        st.builds(
            lambda range_, prev: _op(DeleteRangeRequest(key=range_[0], range_end=range_[1], prev_kv=prev)),
            ranges,
            st.booleans(),
        ),
    )
    return st.recursive(single, lambda inner: st.builds(_op, transactions(inner)), max_leaves=4)


def transactions(inner: st.SearchStrategy[RequestOp]) -> st.SearchStrategy[TxnRequest]:
    """Generate transactions of *inner* operations."""
    compares = st.builds(lambda range_: Compare(key=range_[0], range_end=range_[1]), ranges)
    branch = st.lists(inner, max_size=2)
    return st.builds(
        lambda compare, success, failure: TxnRequest(compare=compare, success=success, failure=failure),
        st.lists(compares, max_size=1),
        branch,
        branch,
    )


def _op(request: RangeRequest | PutRequest | DeleteRangeRequest | TxnRequest) -> RequestOp:
    match request:
        case RangeRequest():
            return RequestOp(request_range=request)
        case PutRequest():
            return RequestOp(request_put=request)
        case DeleteRangeRequest():
            return RequestOp(request_delete_range=request)
        case TxnRequest():
            return RequestOp(request_txn=request)


def touched(request: TxnRequest) -> list[tuple[tuple[bytes, bytes], int]]:
    """Return every range that *request* reads or writes in any branch, independently of the tested code."""
    found = [((compare.key, compare.range_end), READ) for compare in request.compare]
    for op in (*request.success, *request.failure):
        if op.HasField("request_txn"):
            found += touched(op.request_txn)
        elif op.HasField("request_range"):
            found.append(((op.request_range.key, op.request_range.range_end), READ))
        elif op.HasField("request_put"):
            found.append(((op.request_put.key, b""), WRITE))
            found += [((op.request_put.key, b""), READ)] if op.request_put.prev_kv else []
        else:
            delete = op.request_delete_range
            found.append(((delete.key, delete.range_end), WRITE))
            found += [((delete.key, delete.range_end), READ)] if delete.prev_kv else []
    return found


@given(user_permissions, transactions(operations()))
def test_a_transaction_needs_the_permissions_of_all_its_parts(granted: list[Permission], request: TxnRequest) -> None:
    """This includes all branches at every depth. A request must not gain permissions as part of another."""
    rules, identity = rules_for(granted)
    expected = all(allowed(rules, identity, range_, access) for range_, access in touched(request))
    assert passes(lambda: check_txn(rules, identity, request, lambda _lease: ())) == expected


@given(user_permissions, keys, st.lists(keys, max_size=4), st.booleans())
def test_attaching_a_key_needs_permission_for_all_keys_of_the_lease(
    granted: list[Permission], key: bytes, held: list[bytes], prev_kv: bool
) -> None:
    """A client that attaches a key could let the lease expire, and all its keys with it."""
    rules, identity = rules_for(granted)
    request = PutRequest(key=key, lease=7, prev_kv=prev_kv)
    expected = all(naively(granted, (each, b""), WRITE) for each in (key, *held)) and (
        not prev_kv or naively(granted, (key, b""), READ)
    )
    assert passes(lambda: check_put(rules, identity, request, lambda lease: held if lease == 7 else ())) == expected


@given(user_permissions, st.sets(keys), st.sets(keys, max_size=2), st.sampled_from(["user", "root", "unknown"]))
def test_a_few_keys_of_a_lease_decide_for_all(granted, chosen, others, user):
    """A lease may have a million keys, and each put with it is checked."""
    (rules, writer), leases, identity = rules_for(granted), LeaseStore(), AuthInfo(user, 5)
    held = {key for key in set(KEYS) - chosen if allowed(rules, writer, (key, b""), WRITE)} | others
    leases.grant(7, 60)
    for key in held:
        leases.attach(7, key)
    decisive = rules.decisive_keys(identity, partial(leases.first_key, 7), WRITE)
    assert len(decisive) <= len(granted) + 1
    assert passes(lambda: rules.check_keys(identity, decisive, WRITE)) == passes(
        lambda: rules.check_keys(identity, held, WRITE)
    )


@given(user_permissions, ranges, st.booleans())
def test_anonymous_callers_and_old_tokens_are_rejected_and_root_is_not(
    granted: list[Permission], range_: tuple[bytes, bytes], prev_kv: bool
) -> None:
    """The identity of the caller is checked before any permission."""
    rules, _ = rules_for(granted)
    request = DeleteRangeRequest(key=range_[0], range_end=range_[1], prev_kv=prev_kv)
    check_delete(rules, AuthInfo("root", 5), request)
    for identity in (ANONYMOUS, AuthInfo("user", 4), AuthInfo("root", 4), AuthInfo("gone", 5)):
        with suppress(EtcdError):
            check_delete(rules, identity, request)
            raise AssertionError(identity)
