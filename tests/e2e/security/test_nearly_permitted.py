"""Tests generated requests with users who lack one permission each. Random permissions seldom reach the last check.

The keys are divided into spans, and a right is the permission to read or to write one span. For each right, one user
has all others. So a request must be denied to exactly the users who lack a right that it needs. The needs are stated
here, without the server's code.
"""

from itertools import product
from random import Random

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e.auth_client import CHEAP, PASSWORD, AuthClient
from tests.e2e.auth_table import CREATED, OK
from tests.e2e.client import connect
from tests.e2e.harness import Server, actcd, running
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

BOUNDS = (b"a", b"a\0", b"b", b"b\0", b"c", b"\0")
"""Span n is the range from bound n to the next: a single key, the keys between two others, or all from c on."""
SPANS = range(len(BOUNDS) - 1)
LEASE = 7
DENIED = "PERMISSION_DENIED: etcdserver: permission denied"


def rights(access, spans):
    return {f"{access} {span}" for span in spans}


RIGHTS = rights("READ", SPANS) | rights("WRITE", SPANS)
"""The names of all permissions. For each, a user of the same name lacks that permission."""


def range_of(spans):
    return {"key": BOUNDS[spans[0]], "range_end": BOUNDS[spans[-1] + 1]}


def permissions_for(granted, random):
    """Yield permissions that give exactly the rights *granted*, in random forms."""
    for span in SPANS:
        kinds = [access for access in ("READ", "WRITE") if rights(access, [span]) <= granted]
        keys = range_of([span])
        if keys["range_end"] == keys["key"] + b"\0" and random.random() < 0.5:
            del keys["range_end"]
        for kind in ["READWRITE"] if len(kinds) == 2 and random.random() < 0.5 else kinds:
            yield {"permType": kind, **keys}


@pytest.fixture(scope="module", params=sampled(range(10), 0))
def seed(request):
    return request.param


@pytest.fixture(scope="module")
def users(seed, tmp_path_factory):
    """A client with the token of each user. A user has one role for each type of permission."""
    server, random = Server(actcd(), tmp_path_factory.mktemp("auth"), {**CHEAP, "unsafe-no-fsync": True}), Random(seed)
    with running(server), connect(server.endpoint) as stubs:
        for user in sorted(RIGHTS):
            stubs.auth.UserAdd(pb.AuthUserAddRequest(name=user, password=PASSWORD))
            roles = {kind: f"{kind} of {user}" for kind in ("READ", "WRITE", "READWRITE")}
            for role in roles.values():
                stubs.auth.RoleAdd(pb.AuthRoleAddRequest(name=role))
                stubs.auth.UserGrantRole(pb.AuthUserGrantRoleRequest(user=user, role=role))
            for each in permissions_for(RIGHTS - {user}, random):
                stubs.auth.RoleGrantPermission(
                    pb.AuthRoleGrantPermissionRequest(name=roles[each["permType"]], perm=each)
                )
        client = AuthClient(server, stubs)
        client.set_up()
        for user in RIGHTS:
            client.log_in(user)
        yield client


def denied_users(users, service, method, request, prepare=lambda: None):
    """Send *request* as each user, and return the users who are denied. Any other error fails the test."""
    ends = {}
    for user in sorted(RIGHTS):
        prepare()
        ends[user] = users.end(user, service, method, request).removeprefix("canceled: ")
    assert set(ends.values()) <= {OK, CREATED, DENIED}, request
    return {user for user, end in ends.items() if end == DENIED}


def ranges(random):
    """Yield a single key, a range of several spans, and one without an end: their fields, and their spans."""
    span = random.choice(SPANS)
    yield {"key": BOUNDS[span]}, [span]
    first, last = sorted(random.sample(SPANS[:-1], 2))
    for spans in (SPANS[first : last + 1], SPANS[last:]):
        yield range_of(spans), spans


def transactions(fields, random):
    """Yield a transaction with *fields*, alone and nested at two depths."""
    yield pb.TxnRequest(**fields)
    for branch in ("success", "failure"):
        fields = {branch: random.sample([{"request_txn": fields}, {"request_txn": {}}], 2)}
        yield pb.TxnRequest(**fields)


def calls_with(request, random):
    """Yield the method and request of calls that contain the operation *request*."""
    method, field = {
        pb.RangeRequest: ("Range", "request_range"),
        pb.PutRequest: ("Put", "request_put"),
        pb.DeleteRangeRequest: ("DeleteRange", "request_delete_range"),
    }[type(request)]
    yield method, request
    for txn in transactions({random.choice(("success", "failure")): [{field: request}]}, random):
        yield "Txn", txn


def test_each_way_to_read_needs_to_read_the_whole_range(users, seed):
    random = Random(seed)
    for keys, spans in ranges(random):
        needed = rights("READ", spans)
        assert denied_users(users, "watch", "Watch", pb.WatchCreateRequest(**keys)) == needed, keys
        for method, request in (
            *calls_with(pb.RangeRequest(**keys), random),
            *(
                ("Range", pb.RangeRequest(**keys, **{flag: True}))
                for flag in ("serializable", "count_only", "keys_only")
            ),
            ("RangeStream", pb.RangeRequest(**keys)),
            *(("Txn", txn) for txn in transactions({"compare": [keys]}, random)),
        ):
            assert denied_users(users, "kv", method, request) == needed, (method, request)


def test_a_write_needs_to_write_the_whole_range_and_to_read_it_for_previous_values(users, seed):
    random = Random(seed)
    for (keys, spans), prev_kv in product(ranges(random), (False, True)):
        needed = rights("WRITE", spans) | rights("READ", spans if prev_kv else ())
        for kind in (pb.DeleteRangeRequest,) if "range_end" in keys else (pb.DeleteRangeRequest, pb.PutRequest):
            for method, request in calls_with(kind(**keys, prev_kv=prev_kv), random):
                assert denied_users(users, "kv", method, request) == needed, (method, request)


def test_a_transaction_needs_the_rights_of_each_of_its_parts(users, seed):
    random = Random(seed)
    spans = random.sample(SPANS, 4)
    first, second, third, fourth = [{"key": BOUNDS[span]} for span in spans]
    fields = {
        "compare": [first, second],
        "success": [{"request_range": third}, {"request_put": first}],
        "failure": [{"request_delete_range": second}, {"request_range": fourth}],
    }
    for txn in transactions(fields, random):
        assert denied_users(users, "kv", "Txn", txn) == rights("READ", spans) | rights("WRITE", spans[:2]), txn


def test_the_use_of_a_lease_needs_a_right_for_each_of_its_keys(users, seed):
    random = Random(seed)
    other, *held = random.sample(SPANS, 4)
    puts = [{"request_put": {"key": BOUNDS[span], "lease": LEASE if span in held else 0}} for span in SPANS]

    def attach_keys():
        users.end("root", "lease", "LeaseGrant", pb.LeaseGrantRequest(ID=LEASE, TTL=600))  # it may exist
        users.call("root", "kv", "Txn", pb.TxnRequest(success=puts))

    for method, request, needed in (
        ("LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=LEASE), set()),
        ("LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=LEASE, keys=True), rights("READ", held)),
        ("LeaseLeases", pb.LeaseLeasesRequest(), rights("READ", held)),
        ("LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=LEASE), rights("WRITE", held)),
        ("LeaseRevoke", pb.LeaseRevokeRequest(ID=LEASE), rights("WRITE", held)),
    ):
        assert denied_users(users, "lease", method, request, attach_keys) == needed, (method, request)
    for method, request in calls_with(pb.PutRequest(key=BOUNDS[other], lease=LEASE), random):
        assert denied_users(users, "kv", method, request, attach_keys) == rights("WRITE", [other, *held]), request
