"""A cluster with authentication is upgraded from the releases before 0.1.0."""

import grpc
import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import Cluster
from tests.e2e.harness import actcd, wait_for
from tests.e2e.upgrades.released import UNNUMBERED, release

pytestmark = [pytest.mark.e2e, pytest.mark.upgrade, pytest.mark.long]

PATIENCE_S = 60.0


def call(member, service, method, request, token=None):
    """Make a call, again after an election."""
    answers = []

    def is_answered():
        try:
            with connect(member.endpoint) as client:
                metadata = [("token", token)] if token else []
                send = getattr(getattr(client, service), method)
                answers.append(send(request, timeout=CALL_TIMEOUT_S, metadata=metadata))
        except grpc.RpcError as error:
            if "already exists" in error.details():  # an earlier attempt has timed out, but was applied
                answers.append(None)
            elif error.code() not in {grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED}:
                raise
        return bool(answers)

    wait_for(is_answered, PATIENCE_S, method)
    return answers[0]


def log_in(member):
    return call(member, "auth", "Authenticate", pb.AuthenticateRequest(name="root", password="p")).token


def test_tokens_and_data_survive_a_rolling_upgrade(tmp_path):
    programs = [*map(release, UNNUMBERED), actcd()]
    cluster = Cluster(tmp_path, programs, {"bcrypt-cost": 4, "election-timeout": 1000}, proxied=False)
    try:
        cluster.found(3)
        earlier, previous, current = cluster.members
        call(current, "auth", "UserAdd", pb.AuthUserAddRequest(name="root", password="p"))
        call(current, "auth", "UserGrantRole", pb.AuthUserGrantRoleRequest(user="root", role="root"))
        call(current, "auth", "AuthEnable", pb.AuthEnableRequest())
        pairs = [(earlier, current), (previous, current), (current, previous), (earlier, earlier)]
        for number, (issuer, member) in enumerate(pairs):
            call(member, "kv", "Put", pb.PutRequest(key=b"k%d" % number), log_in(issuer))
        for member in (earlier, previous):
            member.stop()
            member.program = actcd()
            cluster.restart(member)
            every = pb.RangeRequest(key=b"k", range_end=b"l")
            assert call(member, "kv", "Range", every, log_in(current)).count == len(pairs)
    finally:
        cluster.close()
