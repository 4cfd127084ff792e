"""`actcd lock` and `elect`: hold a lock or a leadership while a program runs, or until a signal.

The steps of the Lock and Election services (services/concurrency/) run in this process, so it does not depend on any
particular member.  The lock is attached to a lease, and is released if the process is killed.
"""

from __future__ import annotations

import os
import signal
import subprocess
import time
from contextlib import suppress
from dataclasses import replace
from queue import Empty, SimpleQueue
from threading import Thread
from typing import TYPE_CHECKING, Any, Final, Self

from actcd.cli.client.connection import LEASE_GRANT, LEASE_REVOKE, RANGE, CommandClient, Method
from actcd.cli.client.errors import EXIT_BAD_ARGUMENTS, CallError, CommandError
from actcd.cli.client.lease import KEEP_ALIVES_PER_TTL, renew_patiently
from actcd.cli.client.options import GLOBAL, print_options, settings_of
from actcd.cli.client.printing import print_response
from actcd.cli.client.watch import events
from actcd.cli.signals import end_on
from actcd.cli.tools.commands import Command, Word, number_option, switch
from actcd.proto.election_pb2 import CampaignRequest, LeaderRequest
from actcd.proto.lock_pb2 import LockRequest
from actcd.proto.rpc_pb2 import LeaseGrantRequest, LeaseRevokeRequest, RangeRequest, RangeResponse
from actcd.services.concurrency.election import campaign, observe
from actcd.services.concurrency.lock import lock
from actcd.services.concurrency.steps import (
    SESSION_TTL_S,
    CancelWatch,
    CheckCancelled,
    Next,
    Release,
    Send,
    Start,
    StepFailed,
    UnaryCall,
    Watch,
)
from actcd.waiting import wait_interruptibly

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Iterator, Sequence
    from types import FrameType, TracebackType

    from google.protobuf.message import Message

    from actcd.cli.client.connection import Settings
    from actcd.cli.tools.commands import Invocation
    from actcd.services.concurrency.steps import Step

_TTL = number_option("ttl", "Seconds until the lock is released if this process dies", 10)
_LISTEN = replace(switch("listen", "Only print the leader, and each change"), short="l")


class Interrupted(CommandError):
    """A signal has ended the wait."""


class LockSession:
    """A lease that exists until the end of the ``with`` block.  Use it in the main thread.

    Other threads wait for the members.  The main thread waits only for their results or a signal, so signals never
    interrupt a call.  An interrupted call could leave a lock behind that the last call needs, which revokes the lease.
    """

    def __init__(self, settings: Settings, ttl_s: int) -> None:
        """Prepare the session.  The lease is granted at the start of the ``with`` block."""
        self.lost = False
        """Whether the lease has expired, which releases the lock."""
        self._settings = settings
        self._ttl_s = ttl_s
        self._news: SimpleQueue[Any] = SimpleQueue()

    def __enter__(self) -> Self:
        with CommandClient(self._settings) as client:
            self.lease = client.call(LEASE_GRANT, LeaseGrantRequest(TTL=self._ttl_s)).ID
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, self._interrupt)
        self._begin(self._renew)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        with suppress(CallError), CommandClient(self._settings) as client:  # if this fails, the lease expires
            client.call(LEASE_REVOKE, LeaseRevokeRequest(ID=self.lease))

    def do(self, act: Callable[[CommandClient], Any]) -> Any:  # the return type of *act*
        """Return the result of *act*.  Raises its exceptions, and those of wait()."""
        self._begin(act)
        return self.wait()

    def wait(self) -> Any:
        """Wait for a result.  Raises Interrupted, or CommandError if the lease was lost."""
        news = wait_interruptibly(self._news.get, Empty)
        if isinstance(news, Exception):
            raise news
        return news

    def _begin(self, act: Callable[[CommandClient], Any]) -> None:
        def run() -> None:
            try:
                with CommandClient(self._settings) as client:
                    self._news.put(act(client))
            except Exception as error:  # noqa: BLE001 - passed to the waiting thread
                self._news.put(error)

        Thread(target=run, daemon=True).start()

    def _renew(self, client: CommandClient) -> None:
        pause_s = self._ttl_s / KEEP_ALIVES_PER_TTL
        with suppress(CallError):
            while renew_patiently(client, self.lease, self._ttl_s - pause_s).TTL > 0:
                time.sleep(pause_s)
        self.lost = True
        raise CommandError("session expired")

    def _interrupt(self, number: int, _frame: FrameType | None) -> None:
        end_on(number)  # a second signal ends the process immediately
        self._news.put(Interrupted("context canceled"))


def carry_out(
    client: CommandClient,
    steps: Generator[Step, Message | None, Message | None],
    tell: Callable[[Any], None] | None = None,
) -> Any:
    """Run a Lock or Election call, whose generator *steps* yields the requests to send, and return its response.

    For Observe, *tell* is called with each LeaderResponse.  Raises CommandError if the call fails.
    """
    outcome: Message | None = None
    watched: Iterator[Message] = iter(())
    while True:
        try:
            step = steps.send(outcome)
        except StopIteration as end:
            return end.value
        except StepFailed as failed:
            raise CommandError(failed.status.message) from failed
        outcome = None
        match step:
            case UnaryCall():
                method = Method(step.method, step.answer, reads=step.method == RANGE.path)
                outcome = client.call(method, step.request)
            case Watch():
                watched = events(client, step.create)
            case Next():
                outcome = next(watched)
            case CancelWatch():
                watched = iter(())
            case Send():
                assert tell is not None, "only observers receive messages"
                tell(step.message)
            case Start() | CheckCancelled() | Release():
                """Do nothing: the session renews the lease, and its end cancels the steps and deletes the key."""


def _lock(given: Invocation) -> None:
    options, settings = print_options(given), settings_of(given)
    name, *program = given.words
    with LockSession(settings, given[_TTL]) as session, CommandClient(settings) as client:
        request = LockRequest(name=os.fsencode(name), lease=session.lease)
        held = session.do(lambda client: carry_out(client, lock(request, [])))
        if program:
            _run(program, {"ETCD_LOCK_KEY": os.fsdecode(held.key), "ETCD_LOCK_REV": str(held.header.revision)})
            if session.lost:
                raise CommandError("session expired")
        else:
            print_response(client.call(RANGE, RangeRequest(key=held.key)), options)
            with suppress(Interrupted):
                session.wait()


def _run(program: Sequence[str], told: dict[str, str]) -> None:
    """Run *program* to its end, and forward SIGTERM to it.  Raises CommandError with its exit code if it fails."""
    early: list[int] = []  # signals that arrive while the program is being started
    signal.signal(signal.SIGTERM, lambda number, _frame: early.append(number))
    signal.signal(signal.SIGINT, lambda *_: None)  # Ctrl-C reaches all processes of the terminal, including the program
    try:
        process = subprocess.Popen(program, env={**told, **os.environ})  # noqa: S603 - chosen by the user
    except OSError as error:
        raise CommandError(f"exec: {program[0]}: {error.strerror}") from error
    signal.signal(signal.SIGTERM, lambda *_: process.terminate())
    if early:
        process.terminate()
    code = wait_interruptibly(process.wait, subprocess.TimeoutExpired)
    if code:
        raise CommandError(f"exit status {code}" if code > 0 else f"signal: {-code}", max(code, -1))


def _elect(given: Invocation) -> None:
    options, settings, name = print_options(given), settings_of(given), os.fsencode(given.word(0))
    if given[_LISTEN] == (len(given.words) > 1):
        reason = "proposal given but -l is set" if given[_LISTEN] else "no proposal argument but -l not set"
        raise CommandError(reason, EXIT_BAD_ARGUMENTS)

    def tell(leader: Any) -> None:  # a LeaderResponse, which mypy cannot see
        print_response(RangeResponse(header=leader.header, kvs=[leader.kv]), options)

    with LockSession(settings, SESSION_TTL_S) as session, CommandClient(settings) as client:
        if given[_LISTEN]:
            with suppress(Interrupted):
                session.do(lambda client: carry_out(client, observe(LeaderRequest(name=name)), tell))
                raise CommandError("elect: observer lost")
            return
        request = CampaignRequest(name=name, lease=session.lease, value=os.fsencode(given.word(1)))
        elected = session.do(lambda client: carry_out(client, campaign(request, [])))
        print_response(client.call(RANGE, RangeRequest(key=elected.leader.key)), options)
        with suppress(Interrupted):
            session.wait()


LOCK = Command(
    "lock",
    "Acquire a lock, and hold it while a program runs or until the command is interrupted.\n\nWithout a program, the "
    "key of the lock is printed once it is acquired. Put '--' before a program with flags.",
    _lock,
    (
        Word("NAME", "Name of the lock, and prefix of its keys"),
        Word(
            "PROGRAM ...",
            "Program to run; it gets the key in ETCD_LOCK_KEY and the revision in ETCD_LOCK_REV",
            optional=True,
            repeated=True,
        ),
    ),
    (_TTL,),
    examples=("actcd lock backup -- tar -cf /backup/home.tar /home",),
    shared=GLOBAL,
)
ELECT = Command(
    "elect",
    "Become the leader of an election until the command is interrupted, or print the leader.",
    _elect,
    (
        Word("NAME", "Name of the election, and prefix of its keys"),
        Word("PROPOSAL", "Value that others see if this process is the leader", optional=True),
    ),
    (_LISTEN,),
    examples=("actcd elect scheduler 10.0.0.7:80", "actcd elect scheduler --listen"),
    shared=GLOBAL,
)
COMMANDS: Final = (LOCK, ELECT)
