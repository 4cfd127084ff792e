"""Who may call each method while authentication is on. A new method fails these tests until it is listed."""

import pytest

from actcd.core.auth.rules import ANONYMOUS, AuthInfo, AuthRules, User
from actcd.core.errors import PermissionDenied, TooManyRequests, UserEmpty
from actcd.proto import rpc_pb2 as pb
from actcd.services.errors import status_of
from actcd.services.routes import client_routes
from actcd.services.rpc.auth import PROPOSED
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall, FakeStream

ROOT_ONLY = [
    "Compact",
    "MemberAdd",
    "MemberRemove",
    "MemberUpdate",
    "MemberPromote",
    "MoveLeader",
    "Defragment",
    "Hash",
    "HashKV",
    "Downgrade",
    "Snapshot",
    "UserAdd",
    "UserChangePassword",
    "Alarm(DEACTIVATE)",
]
ANY_USER = ["LeaseGrant", "LeaseRevoke", "LeaseTimeToLive", "LeaseLeases", "MemberList", "Status", "Alarm"]
ANYBODY = ["Authenticate", "Health.Check", "Health.List", "Health.Watch"]
BY_KEYS = ["Range", "RangeStream", "Put", "DeleteRange", "Txn", "Watch", "LeaseKeepAlive"]
"""These depend on the keys of the request or of its lease."""
COMPOSED = ["Lock", "Unlock", "Campaign", "Proclaim", "Leader", "Observe", "Resign"]
"""These call other methods as their caller."""
AT_APPLY = list(PROPOSED)
"""The administration of auth is checked when its entry is applied."""

REQUESTS = {
    "MemberAdd": pb.MemberAddRequest(peerURLs=["http://127.0.0.1:1"]),
    "UserAdd": pb.AuthUserAddRequest(name="new", password="secret"),
    "Alarm(DEACTIVATE)": pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, alarm=pb.NOSPACE),
}
CALLERS = {"anonymous": ANONYMOUS, "user": AuthInfo("joe", 5), "root": AuthInfo("root", 5)}
REFUSALS = {status_of(UserEmpty()), status_of(PermissionDenied())}


def name_of(path):
    method = path.rpartition("/")[2]
    return f"Health.{method}" if path.startswith("/grpc.health.") else method


def is_admitted(name, identity):
    node = FakeNode()
    users = [User("root", b"hash", ("root",)), User("joe", b"hash")]
    node.auth, node.identity = AuthRules(True, 5, {user.name: user for user in users}, {}), identity
    node.exports.open = lambda _view: TooManyRequests()  # ends a snapshot after the check
    routes = client_routes(node)
    [path] = [path for path in [*routes.unary, *routes.streams] if name_of(path) == name.partition("(")[0]]
    payload = REQUESTS[name].SerializeToString() if name in REQUESTS else b""
    call = FakeCall() if path in routes.unary else FakeStream()
    call.method = path
    if path in routes.unary:
        routes.unary[path](call, payload)
    else:
        routes.streams[path](call).on_message(payload)
    assert len(node.refusals) == (call.status in REFUSALS), "each refusal is logged once"
    return call.status not in REFUSALS


def test_every_method_is_listed_once():
    routes = client_routes(FakeNode())
    listed = [name for name in ROOT_ONLY + ANY_USER + ANYBODY + BY_KEYS + COMPOSED + AT_APPLY if "(" not in name]
    assert sorted(map(name_of, [*routes.unary, *routes.streams])) == sorted(listed)


@pytest.mark.parametrize(
    ("name", "admitted"),
    [
        *((name, ["root"]) for name in ROOT_ONLY),
        *((name, ["user", "root"]) for name in ANY_USER),
        *((name, ["anonymous", "user", "root"]) for name in ANYBODY),
    ],
)
def test_a_method_admits_exactly_its_callers(name, admitted):
    assert [caller for caller, identity in CALLERS.items() if is_admitted(name, identity)] == admitted
