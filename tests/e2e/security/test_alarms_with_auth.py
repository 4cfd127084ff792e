"""Every row of auth_table.py under NOSPACE and under CORRUPT, with auth on.

An alarm changes which requests are rejected, not who may make them. Callers without permission get the same error as
without an alarm, and callers with permission get the alarm's error. In etcd up to 3.7 an alarm disables auth for
requests that go through the log (its issue 22386). So 3.5.1 is compared for root, and for all three callers in requests
that it checks before the log.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e.api.alarms import CORRUPT, FULL
from tests.e2e.auth_client import CHEAP, AuthClient
from tests.e2e.auth_table import DENIED, EMPTY, ENDED, OK, TABLE, Row
from tests.e2e.client import connect
from tests.e2e.harness import Server, actcd, real_etcd, running

pytestmark = pytest.mark.e2e

CALLERS: Final = ("nobody", "user", "root")
BEFORE_THE_LOG: Final = {"ranges", "watches"}
"""Groups for which 3.5.1 checks permissions in code that does not look at alarms."""
GROWS: Final = {"Put", "LeaseGrant", "Lock", "Campaign", "Proclaim"}
WRITES: Final = {*GROWS, "DeleteRange", "Compact", "LeaseRevoke", "Unlock", "Resign"}
UNREPEATABLE: Final = {"learner", "compaction", "right password", "alarm raised", "alarm cleared"}
"""Rows that change the result of the next run, or that raise alarms themselves.

test_alarms.py tests them under alarms, with auth off; test_auth.py tests their permissions.
"""
REFUSALS: Final = ("user name is empty", "permission denied", ENDED)


@pytest.fixture(scope="module")
def twins(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[AuthClient, AuthClient]]:
    """An actcd and an etcd 3.5.1 with auth on."""
    ours = Server(actcd(), tmp_path_factory.mktemp("actcd"), CHEAP)
    theirs = Server(real_etcd(), tmp_path_factory.mktemp("etcd"), CHEAP)
    with running(ours), running(theirs), connect(ours.endpoint) as one, connect(theirs.endpoint) as other:
        clients = AuthClient(ours, one), AuthClient(theirs, other)
        for client in clients:
            client.set_up()
        yield clients


def puts(request: Any, *, deep: bool) -> bool:
    """Whether any branch of a transaction has a put; with *deep*, nested transactions count, too."""
    operations = [*request.success, *request.failure]
    return any(
        operation.HasField("request_put")
        or (deep and operation.HasField("request_txn") and puts(operation.request_txn, deep=True))
        for operation in operations
    )


def only_reads(request: Any) -> bool:
    """Whether all branches of a transaction only read."""
    return all(operation.HasField("request_range") for operation in (*request.success, *request.failure))


def forbidden(row: Row, alarm: int, *, deep: bool) -> str | None:
    """The error of *alarm* for a permitted call of *row*; None if the alarm allows it.

    3.5.1 does not look into nested transactions (*deep*) for operations that make the store grow.
    """
    is_txn = row.method == "Txn"
    if alarm == pb.NOSPACE:
        end = FULL if row.method in GROWS or (is_txn and puts(row.request, deep=deep)) else None
    else:
        end = CORRUPT if row.method in WRITES or (is_txn and not only_reads(row.request)) else None
    if end is not None and row.service in {"lock", "election"}:
        return f"UNKNOWN: {end.partition(': ')[2]}"  # their status codes are lost
    return end


def wanted(row: Row, end: str, alarm: int, *, deep: bool) -> str:
    """Return the result under *alarm* of a call whose result is *end* without an alarm."""
    if any(refusal in end for refusal in REFUSALS):
        return end
    return forbidden(row, alarm, deep=deep) or end


def switch(client: AuthClient, alarm: Any, *, on: bool) -> None:
    """Raise or clear *alarm* for member 7."""
    action = pb.AlarmRequest.ACTIVATE if on else pb.AlarmRequest.DEACTIVATE
    client.call("root", "maintenance", "Alarm", pb.AlarmRequest(action=action, memberID=7, alarm=alarm))


def ends(client: AuthClient, row: Row, alarm: int, callers: tuple[str, ...], *, laid_out: bool) -> dict[str, str]:
    """Return the results of the call of *row* under *alarm*.

    The leases are created again unless they are *laid_out* and the call cannot have changed them.
    """
    revokes = row.method == "LeaseRevoke" and alarm == pb.NOSPACE
    found = {}
    for together in [(who,) for who in callers] if revokes else [callers]:
        if revokes or not laid_out:
            client.lay_out_leases_for(row)
        switch(client, alarm, on=True)
        for who in together:
            found[who] = client.end(who, row.service, row.method, row.request)
        switch(client, alarm, on=False)
    return found


ALARMS: Final[Mapping[str, int]] = {"NOSPACE": pb.NOSPACE, "CORRUPT": pb.CORRUPT}


@pytest.mark.parametrize("name", ALARMS)
@pytest.mark.extended
def test_alarms_do_not_change_permissions(twins: tuple[AuthClient, AuthClient], name: str) -> None:
    """Callers without permission get the same error under an alarm.

    Others get the alarm's error if it forbids the call.
    """
    subject, reference = twins
    alarm = ALARMS[name]
    wrong = []
    for group, rows in TABLE.items():
        laid_out = False
        for row in rows:
            if row.name in UNREPEATABLE:
                continue
            expected = (row.nobody, row.user, row.root)
            compared = CALLERS if group in BEFORE_THE_LOG else ("root",)
            for client, base, callers in ((subject, expected, CALLERS), (reference, row.old or expected, compared)):
                got = ends(client, row, alarm, callers, laid_out=laid_out)
                deep = client is subject
                want = {who: wanted(row, base[CALLERS.index(who)], alarm, deep=deep) for who in callers}
                if got != want:
                    wrong.append(f"{client.server.program.name}: {row.method}, {row.name}: {got}, not {want}")
            # Nothing is written under CORRUPT, so the leases stay as they are.
            laid_out = laid_out or (alarm == pb.CORRUPT and AuthClient.needs_leases(row))
    assert not wrong, "\n".join(wrong)
    switch(subject, alarm, on=True)
    disable = ("auth", "AuthDisable", pb.AuthDisableRequest())
    assert [subject.end(who, *disable) for who in ("nobody", "user")] == [EMPTY, DENIED]
    switch(subject, alarm, on=False)
    assert subject.end("root", "kv", "Put", pb.PutRequest(key=b"k/1")) == OK
