"""`actcd lease grant|revoke|timetolive|list|keep-alive`."""

from __future__ import annotations

from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING, Final

from actcd.cli.client.calls import calling
from actcd.cli.client.connection import connect
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, EXIT_BAD_CONNECTION, CallError, CommandError
from actcd.cli.client.kv import hexadecimal
from actcd.cli.client.options import GLOBAL, client_of, lasting_client_of, print_options
from actcd.cli.client.printing import print_response
from actcd.cli.command import Command, Word
from actcd.cli.option import switch
from actcd.cli.tools.output import put_line
from actcd.client.errors import LeaseNotFound
from actcd.client.methods import METHODS
from actcd.config.errors import BadValue
from actcd.config.whole_numbers import INT64_MAX, parse_number
from actcd.inputs.kinds import Input
from actcd.proto.rpc_pb2 import (
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseLeasesRequest,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
)
from actcd.waiting import wait_interruptibly

if TYPE_CHECKING:
    from actcd.cli.client.printing import PrintOptions
    from actcd.cli.command import Invocation

_UNPRINTED_MAX: Final = 1000
"""Renewals that wait while standard output is blocked.  Further ones are made, but not printed."""
_OVERDUE_S_MAX: Final = 5.0
"""Seconds for the renewal of a lease that may have expired.  Elections and pauses of the cluster extend leases."""

_LEASE: Final = (Word("LEASE_ID", "The lease, in hexadecimal"),)
_KEYS = switch("keys", "Print the attached keys, too")
_ONCE = switch("once", "Renew the lease only once")


def _lease_id(given: Invocation) -> int:
    return hexadecimal(given.word(0), "lease ID arg")


def _grant(given: Invocation) -> None:
    options = print_options(given)
    try:
        ttl_s = parse_number(given.word(0), -INT64_MAX)
    except BadValue as error:
        raise CommandError(f"bad TTL ({given.word(0)!r}), expecting seconds: {error}", EXIT_BAD_ARGUMENTS) from None
    with client_of(given) as client:
        try:
            print_response(client.call(METHODS["LeaseGrant"], LeaseGrantRequest(TTL=ttl_s)), options)
        except CallError as error:
            raise CommandError(f"failed to grant lease ({error})") from error


def _revoke(given: Invocation) -> None:
    lease_id = _lease_id(given)
    options = print_options(given)._replace(said=(f"lease {lease_id:016x} revoked",))
    with client_of(given) as client:
        try:
            print_response(client.call(METHODS["LeaseRevoke"], LeaseRevokeRequest(ID=lease_id)), options)
        except CallError as error:
            raise CommandError(f"failed to revoke lease ({error})") from error


def _time_to_live(given: Invocation) -> None:
    options = print_options(given)._replace(with_keys=given[_KEYS])
    request = LeaseTimeToLiveRequest(ID=_lease_id(given), keys=options.with_keys)
    with client_of(given) as client:
        print_response(client.call(METHODS["LeaseTimeToLive"], request), options)


def _keep_alive(given: Invocation) -> None:
    options, lease_id = print_options(given), _lease_id(given)
    if given[_ONCE]:
        with client_of(given) as client:
            renewed = client.call(METHODS["LeaseKeepAlive"], LeaseKeepAliveRequest(ID=lease_id))
        if renewed.TTL <= 0:
            raise CommandError("etcdserver: requested lease not found", EXIT_BAD_CONNECTION)
        print_response(renewed, options)
        return
    if lease_id:  # with the id 0, the client would grant a new lease
        _print_renewals(given, lease_id, options)
    if options.how == "simple":
        put_line(f"lease {lease_id:016x} expired or revoked.")


def _print_renewals(given: Invocation, lease_id: int, options: PrintOptions) -> None:
    """Renew the lease until a member reports its end.  Raises CallError if it is overdue and cannot be renewed."""
    renewals: SimpleQueue[LeaseKeepAliveResponse | None] = SimpleQueue()

    def add(renewed: LeaseKeepAliveResponse) -> None:
        if renewals.qsize() < _UNPRINTED_MAX:
            renewals.put(renewed)

    with lasting_client_of(given) as client, suppress(LeaseNotFound):
        connections = client.connections
        client.check_request(LeaseKeepAliveRequest(ID=lease_id))
        connect(connections.calls, client.settings.connect_timeout_s)
        connections.renewer.on_renewed = add
        while True:
            lease = connections.lease(0, lambda: renewals.put(None), lease_id)
            try:
                lease.start()
                while (renewed := wait_interruptibly(renewals.get, Empty)) is not None:
                    print_response(client.checked_response(renewed), options)
            finally:
                lease.abandon()  # otherwise the end of the client would revoke it
            connections = connections.within(_OVERDUE_S_MAX)


LEASE = Command(
    "lease",
    "Manage leases. When a lease expires, its keys are deleted.",
    commands=(
        Command(
            "grant",
            "Grant a lease, and print its id.",
            _grant,
            (Word("TTL", "Seconds until it expires without a renewal", kind=Input.NUMBER),),
            examples=("actcd lease grant 60",),
            shared=GLOBAL,
        ),
        Command(
            "revoke",
            "Revoke a lease, and delete its keys.",
            _revoke,
            _LEASE,
            examples=("actcd lease revoke 694d7a2bd0f5f31a",),
            shared=GLOBAL,
        ),
        Command(
            "timetolive",
            "Print the remaining time of a lease.",
            _time_to_live,
            _LEASE,
            (_KEYS,),
            examples=("actcd lease timetolive 694d7a2bd0f5f31a --keys",),
            shared=GLOBAL,
        ),
        Command(
            "list",
            "Print the ids of all leases.",
            calling(METHODS["LeaseLeases"], lambda _: LeaseLeasesRequest()),
            examples=("actcd lease list",),
            shared=GLOBAL,
        ),
        Command(
            "keep-alive",
            "Renew a lease until it expires or the command is interrupted.",
            _keep_alive,
            _LEASE,
            (_ONCE,),
            examples=("actcd lease keep-alive 694d7a2bd0f5f31a",),
            shared=GLOBAL,
        ),
    ),
)
COMMANDS: Final = (LEASE,)
