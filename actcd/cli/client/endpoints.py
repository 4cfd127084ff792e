"""`actcd status`, `endpoint`, `defrag` and `alarm`: commands for single members."""

from __future__ import annotations

import time
from functools import partial
from typing import TYPE_CHECKING, Final

from actcd.cli.client.calls import calling
from actcd.cli.client.errors import CallError, CommandError
from actcd.cli.client.options import ENDPOINTS, GLOBAL, client_of, print_options
from actcd.cli.client.printing import EndpointHash, EndpointHealth, EndpointStatus, print_response
from actcd.cli.command import Command
from actcd.cli.names import has_etcds_name
from actcd.cli.option import number_option, switch
from actcd.cli.tools.output import put_line, put_message
from actcd.client.blocking.admin import Admin
from actcd.client.methods import METHODS, Method
from actcd.config.durations import format_duration
from actcd.proto.rpc_pb2 import (
    AlarmRequest,
    AlarmResponse,
    HashKVRequest,
    MemberListRequest,
    RangeRequest,
    StatusRequest,
)

if TYPE_CHECKING:
    from collections.abc import Sequence

    from google.protobuf.message import Message

    from actcd.cli.client.connection import CommandClient
    from actcd.cli.command import Invocation

WHOLE_CLUSTER = switch("cluster", "Use all members of the cluster, not only --endpoints")
_REVISION = number_option("rev", "Revision of the hash; the latest if not given")
_DENIED: Final = "etcdserver: permission denied"
_NO_USER: Final = "etcdserver: user name is empty"
_LOGIN_OPTIONAL = switch("login-optional", "Pass without a user if the member has a quorum; alarms are then not seen")


def each_endpoint(given: Invocation) -> list[CommandClient]:
    """Return a separate client for each endpoint.  As in etcdctl, --endpoints can select members despite discovery."""
    client = client_of(given, discovers=given[WHOLE_CLUSTER] or ENDPOINTS not in given)
    endpoints = client.endpoints
    if given[WHOLE_CLUSTER]:
        with client:
            members = client.call(METHODS["MemberList"], MemberListRequest(linearizable=True)).members
        endpoints = [url for member in members for url in member.clientURLs]
        if not has_etcds_name() and client.complete_settings().uses_tls:
            endpoints = [url for member in members for url in _secure_or_all(member.clientURLs)]
    return [client.at(endpoint) for endpoint in endpoints]


def _secure_or_all(urls: Sequence[str]) -> Sequence[str]:
    """Return the URLs of a member for a command with TLS.  A member without one is not left out in silence."""
    return [url for url in urls if not url.startswith("http:")] or urls


def _status(given: Invocation) -> None:
    _ask_each(given, METHODS["Status"], StatusRequest(), EndpointStatus, "status")


def _hash(given: Invocation) -> None:
    _ask_each(given, METHODS["HashKV"], HashKVRequest(revision=given[_REVISION]), EndpointHash, "hash")


def _ask_each(
    given: Invocation, method: Method, request: Message, kind: type[EndpointStatus | EndpointHash], what: str
) -> None:
    options, found, failed = print_options(given), [], False
    for client in each_endpoint(given):
        endpoint = client.endpoints[0]
        try:
            with client:
                found.append(kind(endpoint, client.call(method, request)))
        except CallError as error:
            put_message(f"Failed to get the {what} of endpoint {endpoint} ({error})")
            failed = True
    if found:
        print_response(found, options)
    if failed:
        raise CommandError("")


def _health(given: Invocation) -> None:
    options, clients = print_options(given), each_endpoint(given)
    check = partial(health_of, login_optional=given[_LOGIN_OPTIONAL])
    if len(clients) == 1:
        found = [check(clients[0])]
    else:
        from concurrent.futures import ThreadPoolExecutor  # slow to import, and probes run every few seconds

        with ThreadPoolExecutor(len(clients)) as pool:
            found = list(pool.map(check, clients))
    print_response(found, options)
    sick = [each for each in found if each.error]
    if options.how == "simple":
        for each in sick:
            put_message(f"{each.endpoint} is unhealthy: failed to commit proposal: {each.error}")
    if sick:
        raise CommandError("unhealthy cluster")


def health_of(client: CommandClient, *, login_optional: bool = False) -> EndpointHealth:
    """Return whether the endpoint of *client* answers a linearizable read and has no active alarm."""
    began_s = time.monotonic()
    error = ""
    try:
        with client:
            try:
                client.call(METHODS["Range"], RangeRequest(key=b"health"))
            except CallError as failed:
                if str(failed) != _DENIED:  # this error requires a quorum, too
                    raise
            alarms = client.administer(Admin.alarms)
            if alarms:
                error = "Active Alarm(s): " + " ".join(alarm.kind for alarm in alarms)
    except CommandError as failed:
        # A member confirms its quorum before it checks the user of a read.
        error = "" if login_optional and str(failed) == _NO_USER else str(failed)
    return EndpointHealth(client.endpoints[0], format_duration(time.monotonic() - began_s), error)


def _defragment(given: Invocation) -> None:
    failed = False
    for client in each_endpoint(given):
        member, began_s = f"etcd member[{client.endpoints[0]}]", time.monotonic()
        try:
            with client:
                client.administer(partial(Admin.defragment, timeout=client.settings.timeout_s))
        except CallError as error:
            took = format_duration(time.monotonic() - began_s)
            put_message(f"Failed to defragment {member}. took {took}. ({error})")
            failed = True
        else:
            put_line(f"Finished defragmenting {member}. took {format_duration(time.monotonic() - began_s)}")
    if failed:
        raise CommandError("")


def _disarm(given: Invocation) -> None:
    options, ended = print_options(given), AlarmResponse()
    with client_of(given) as client:
        for alarm in client.administer(Admin.disarm):
            ended.alarms.add(memberID=alarm.member_id, alarm=alarm.kind)
    print_response(ended, options)


_ENDPOINT_STATUS = Command(
    "status",
    "Print the status of each endpoint: version, size, leader and progress.",
    _status,
    (),
    (WHOLE_CLUSTER,),
    examples=("actcd endpoint status --cluster -w table",),
    shared=GLOBAL,
)
STATUS = _ENDPOINT_STATUS._replace(
    meaning=f"{_ENDPOINT_STATUS.meaning} Short for `endpoint status`.",
    examples=("actcd status -w table", "actcd status --cluster -w table"),
)
ENDPOINT = Command(
    "endpoint",
    "Check single members.",
    commands=(
        _ENDPOINT_STATUS,
        Command(
            "health",
            "Check whether each endpoint's member is healthy.",
            _health,
            (),
            (WHOLE_CLUSTER, _LOGIN_OPTIONAL),
            examples=("actcd endpoint health --cluster",),
            shared=GLOBAL,
        ),
        Command(
            "hashkv",
            "Print the hash of all keys at a revision, to compare members.",
            _hash,
            (),
            (WHOLE_CLUSTER, _REVISION),
            examples=("actcd endpoint hashkv --cluster",),
            shared=GLOBAL,
        ),
    ),
)
DEFRAG = Command(
    "defrag",
    "Return the space of deleted and compacted keys to the file system, for one running member after the "
    "other.\n\nCompact old revisions first ('actcd compaction'): other revisions are kept. For a stopped member, use "
    "'actcd defrag --data-dir DIR'; see 'actcd defrag --data-dir DIR --help'.",
    _defragment,
    (),
    (WHOLE_CLUSTER,),
    examples=("actcd defrag --cluster", "actcd defrag --data-dir default.etcd"),
    shared=GLOBAL,
)
ALARM = Command(
    "alarm",
    "Manage alarms, which report a full store or data that differs between members.",
    commands=(
        Command(
            "list",
            "Print all active alarms.",
            calling(METHODS["Alarm"], lambda _: AlarmRequest(action=AlarmRequest.GET)),
            examples=("actcd alarm list",),
            shared=GLOBAL,
        ),
        Command(
            "disarm",
            "Disarm all alarms. Fix their causes first.",
            _disarm,
            (),
            examples=("actcd alarm disarm",),
            shared=GLOBAL,
        ),
    ),
)
COMMANDS: Final = (STATUS, ENDPOINT, DEFRAG, ALARM)
