"""ConsoleActor: shows a member at work in a browser, at /console on its client ports.

    extensions:
    - actor: "actcd.extensions.console.actor:ConsoleActor"
      options: {changes: false, hosts: [etcd1.example.com]}

The pages are static, and request JSON below /console/api/.  Each request is handled by a coroutine, which is suspended
until the node responds.  Requests to the store are made as the visitor, so each user sees only what their roles permit.
access.py controls who can open the console.
"""

from __future__ import annotations

import json
import re
from base64 import b64decode, b64encode
from collections import defaultdict
from dataclasses import dataclass
from functools import cache
from inspect import cleandoc
from pathlib import Path
from threading import Thread
from types import coroutine
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeVar, cast, final

from actcd.core.watch_position import WatchPosition
from actcd.extension import (
    ANONYMOUS,
    OK,
    Actors,
    Caller,
    CallResult,
    Code,
    ExtensionActor,
    Metrics,
    PageRequest,
    StreamEnded,
    TooManyRequests,
    WatchUpdate,
)
from actcd.extensions.console.access import Denied, Sessions, check_origin
from actcd.extensions.console.advice import notices
from actcd.extensions.console.archived_history import ArchivedHistory, read_history
from actcd.extensions.console.calls import as_json, filled, find_call
from actcd.extensions.console.history import ROUND_TRIPS, SYNCS, LastMinute, MetricsHistory, Snapshot, archives_in
from actcd.extensions.console.members import Members, MemberTold
from actcd.proto import rpc_pb2 as pb

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Generator, Mapping, Sequence

    from google.protobuf.message import Message

    from actcd.extension import SlowRequest

    Answer = Mapping[str, object]
    Question = dict[str, Any]

R = TypeVar("R", bound="Message")

WATCHED_S: Final = 1.5
UNWATCHED_S: Final = 10.0
"""Intervals between points of the history, while the overview is open and while it is not."""

CALLS_MAX: Final = 500
"""With this many pending requests, no point is added to the history.  It is half of the node's limit."""

TAIL_S: Final = 20.0
"""How long a request for changes waits for one."""

ARCHIVE_TOKENS: Final = (-1, -2)
"""One for each concurrent read of the archive.  The node's tokens are positive."""

LEASES_MAX: Final = 100
KEYS_MAX: Final = 10
VALUE_BYTES_MAX: Final = 400
"""Limits of lists and values in a response: leases, keys of a lease, bytes of a changed value."""

ROOT: Final = Path(__file__).parents[2]
"""Directory of the package actcd."""

ASSETS: Final = Path(__file__).with_name("assets")
TYPES: Final = {
    ".html": "text/html; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
}
HEADERS: Final = (
    (
        "content-security-policy",
        (
            "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
            "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
        ),
    ),
    ("cache-control", "no-store"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
)
STATUSES: Final = {
    Code.INVALID_ARGUMENT: 400,
    Code.OUT_OF_RANGE: 400,
    Code.FAILED_PRECONDITION: 400,
    Code.UNAUTHENTICATED: 401,
    Code.PERMISSION_DENIED: 403,
    Code.NOT_FOUND: 404,
    Code.RESOURCE_EXHAUSTED: 429,
}
"""HTTP statuses by gRPC code.  All other codes become 503."""


@dataclass(frozen=True)
class ConsoleOptions:
    """Host names and permissions of the console."""

    changes: bool = False
    """Whether the page can change anything."""
    hosts: tuple[str, ...] = ()
    """Host names under which browsers can open the console, besides localhost and addresses.  With TLS any name
    works."""
    trusted_ca_file: str = ""
    """This and the next two are used for https:// client URLs of other members."""
    cert_file: str = ""
    key_file: str = ""


class Look(NamedTuple):
    """Sent to itself by a timer: add a point to the history."""


class Patience(NamedTuple):
    """Sent to itself by a timer: the request that waits for the watch *token* has reached its time limit."""

    token: int


class Visitor(NamedTuple):
    """The user of a request."""

    asked: PageRequest
    caller: Caller


@cache
def described(module: str, actor: str) -> str:
    """Return the docstring of the class *actor*, from the source of *module*, because compiled classes have none."""
    source = ROOT.joinpath(*module.split(".")[1:]).with_suffix(".py").read_text("utf-8")
    found = re.search(rf'^class {actor.split(maxsplit=1)[0]}\b.*?"""(.*?)"""', source, re.MULTILINE | re.DOTALL)
    return "" if found is None else cleandoc(found[1])


def binary(question: Question, field: str) -> bytes:
    """Return bytes that the page has sent in base64.  Raises Denied."""
    try:
        return b64decode(question.get(field, ""), validate=True)
    except (TypeError, ValueError) as error:
        raise Denied(400, f"{field} is not in base64") from error


def whole(question: Question, field: str) -> int:
    """Return a number that the page has sent as text.  Raises Denied."""
    text = question.get(field, "0")
    if not isinstance(text, str) or not text.isdecimal() or len(text) > 18:
        raise Denied(400, f"{field} is not a number")
    return int(text)


@coroutine
def reply_to(token: int) -> Generator[int, Any, Any]:
    """Wait for the reply to *token*."""
    return (yield token)


@final
class ConsoleActor(ExtensionActor):
    """Answers the requests of the console's pages.

    Owns: the history of the last ten minutes, sessions, requests that wait for the node.  Tells: the node; threads that
    query other members.  Fails when: its files are missing.
    """

    Options = ConsoleOptions
    pages = ("/console", "/console/")

    def setup(self) -> None:
        """Load the files of the pages, and start the history."""
        options: ConsoleOptions = self.node.options
        self._assets = {path.name: path.read_bytes() for path in ASSETS.iterdir() if path.suffix in TYPES}
        self._hosts = frozenset(options.hosts)
        self._changes = options.changes
        self._sessions = Sessions(f"actcd-console-{self.node.member_id:x}")
        self._history = MetricsHistory()
        self._numbers = Snapshot(())
        self._slow: Sequence[SlowRequest] = ()
        self._members = Members(self.actor_ref.tell, options.trusted_ca_file, options.cert_file, options.key_file)
        self._others: dict[str, MemberTold] = {}
        self._times: defaultdict[tuple[str, ...], LastMinute] = defaultdict(LastMinute)
        """Durations of disk syncs by member id (none for this member), and of round trips by member id in
        hexadecimal."""
        self._waiting: dict[int, Coroutine[int, Any, None]] = {}
        self._answers: dict[str, Callable[[Visitor, Question], Coroutine[int, Any, Answer]]] = {
            "overview": self._overview,
            "actors": self._actors,
            "archives": self._archives,
            "archived": self._archived,
            "leases": self._leases,
            "login": self._login,
            "logout": self._logout,
            "session": self._session,
            "tail": self._tail,
        }
        self._looked_s = float("-inf")
        self.actor_ref.tell(Look())

    def handle(self, message: object) -> None:
        """Continue the request that waits for *message*."""
        match message:
            case CallResult() | Metrics() | Actors() | WatchUpdate() | StreamEnded() | Patience() | ArchivedHistory():
                waiting = self._waiting.pop(message.token, None)
                if waiting is not None:  # else the request has ended already
                    self._go_on(waiting, message)
            case PageRequest():
                self._go_on(self._serve(message), None)
            case Look():
                self.node.later(UNWATCHED_S, message)
                if len(self._waiting) < CALLS_MAX:
                    self._go_on(self._look(UNWATCHED_S / 2), None)
            case MemberTold():
                self._members.told(message.id)
                self._others[message.id] = message
                if message.syncs is not None:
                    self._times[SYNCS, message.id].add(self.node.clock.monotonic_s(), message.syncs)

    def _go_on(self, waiting: Coroutine[int, Any, None], answer: object) -> None:
        try:
            token = waiting.send(answer)
        except StopIteration:
            return
        self._waiting[token] = waiting

    async def _look(self, age_s: float) -> None:
        """Read the metrics of this member, unless the last ones are less than *age_s* old."""
        now_s = self.node.clock.monotonic_s()
        if now_s - self._looked_s < age_s:
            return
        self._looked_s = now_s
        token = self._ask(self.node.metrics)
        metrics = cast("Metrics", await reply_to(token))
        clock = self.node.clock
        self._numbers = Snapshot(metrics.samples)
        self._slow = metrics.slow_requests
        now_s = clock.monotonic_s()
        self._history.add(now_s, clock.wall_s(), self._numbers)
        for family in (SYNCS, ROUND_TRIPS):
            for labels, times in self._numbers.times(family).items():
                self._times[family, *labels].add(now_s, times)

    async def _call(self, path: str, request: Message, response: type[R], caller: Caller | None = None) -> R:
        """Return the node's response.  Raises Denied if it is an error."""
        token = self._ask(lambda: self.node.call(path, request, response, caller=caller))
        result = cast("CallResult", await reply_to(token))
        if result.status != OK:
            raise Denied(STATUSES.get(result.status.code, 503), result.status.message)
        return cast("R", result.response)

    def _ask(self, ask: Callable[[], int]) -> int:
        """Call *ask*, which sends a request to the node, and return its token.

        Raises Denied if too many are pending.
        """
        try:
            return ask()
        except TooManyRequests as error:
            raise Denied(429, str(error)) from error

    # -- HTTP --------------------------------------------------------------------------------------------------------

    async def _serve(self, asked: PageRequest) -> None:
        headers = [*HEADERS]
        try:
            check_origin(asked, self._hosts)
            _, _, path = asked.request.path.removeprefix("/console").partition("/")
            if path.startswith("api/"):
                answer = dict(await self._answer(asked, path.removeprefix("api/")))
                cookie = answer.pop("cookie", None)
                headers += [("set-cookie", cookie)] if isinstance(cookie, str) else []
                self.node.answer_http(asked, 200, json.dumps(answer).encode(), "application/json", headers)
            elif asked.request.path == "/console":
                self.node.answer_http(asked, 308, b"", headers=[*headers, ("location", "/console/")])
            else:
                self._send_file(asked, path or "index.html")
        except Denied as denied:
            self.node.answer_http(asked, denied.status, str(denied).encode(), headers=headers)

    def _send_file(self, asked: PageRequest, name: str) -> None:
        if asked.request.method not in {"GET", "HEAD"}:
            raise Denied(405, "only GET\n")
        if name not in self._assets:
            raise Denied(404, "there is no such page\n")
        self.node.answer_http(asked, 200, self._assets[name], TYPES[Path(name).suffix], HEADERS)

    async def _answer(self, asked: PageRequest, name: str) -> Answer:
        """Answer an API request.

        Only POST with JSON is accepted, because forms and images of other sites cannot send it.
        """
        request = asked.request
        if request.method != "POST" or request.headers.get("content-type") != "application/json":
            raise Denied(405, "only POST of application/json")
        if asked.is_cross_site:
            raise Denied(403, "only the console's own pages can send requests")
        try:
            question = json.loads(request.body)
        except (ValueError, RecursionError) as error:
            raise Denied(400, f"invalid JSON: {error}") from error
        if not isinstance(question, dict):
            raise Denied(400, "not a JSON object")
        identity = self._sessions.identify(asked, self.node.clock.monotonic_s())
        if asked.rules.enabled and identity == ANONYMOUS and name != "login":
            raise Denied(401, "Please log in.")
        visitor = Visitor(asked, Caller(request.peer, identity))
        answer = self._answers.get(name)
        if answer is None:
            return await self._pass_on(visitor, name, question)
        return await answer(visitor, question)

    async def _login(self, visitor: Visitor, question: Question) -> Answer:
        """Authenticate the user like any client, and start a session."""
        request = filled(pb.AuthenticateRequest(), question)
        name = request.name
        await self._call("/etcdserverpb.Auth/Authenticate", request, pb.AuthenticateResponse)
        asked = visitor.asked
        if name not in asked.rules.users:
            raise Denied(503, "This member does not know the user yet. Please try again.")
        now_s = self.node.clock.monotonic_s()
        return {"cookie": self._sessions.open(name, asked.rules, now_s, secure=asked.request.secure)}

    async def _logout(self, visitor: Visitor, _question: Question) -> Answer:
        return {"cookie": self._sessions.close(visitor.asked)}

    async def _session(self, visitor: Visitor, _question: Question) -> Answer:
        """Return the member's name, the user, and what the console permits."""
        return {
            "member": self.node.member_name,
            "user": visitor.caller.identity.user,
            "auth": visitor.asked.rules.enabled,
            "changes": self._changes,
        }

    async def _pass_on(self, visitor: Visitor, name: str, question: Question) -> Answer:
        method, request = find_call(name, question, changes=self._changes)
        return as_json(await self._call(method.path, request, method.response, visitor.caller))

    # -- contents of the pages ---------------------------------------------------------------------------------------

    async def _overview(self, _visitor: Visitor, question: Question) -> Answer:
        """Return the members, current problems, and the points of the history after *since*."""
        since = question.get("since", 0)
        if not isinstance(since, int | float):
            raise Denied(400, "since is not a number")
        await self._look(WATCHED_S)
        status = await self._call("/etcdserverpb.Maintenance/Status", pb.StatusRequest(), pb.StatusResponse)
        listed = await self._call("/etcdserverpb.Cluster/MemberList", pb.MemberListRequest(), pb.MemberListResponse)
        members = [self._member(each, status) for each in sorted(listed.members, key=lambda each: each.name)]
        archives = archives_in(self._numbers)
        found = notices(
            [each.labels for each in self._numbers.of("etcd_debugging_server_alarms")],
            members,
            disk_full=self._numbers.total("actcd_disk_refuses_growth") > 0,
            archives=archives,
        )
        return {
            "member": self.node.member_name,
            "revision": str(status.header.revision),
            "members": members,
            "notices": [each._asdict() for each in found],
            "archives": [each._asdict() for each in archives],
            "points": self._history.since(since),
            "slow": [
                {**each._asdict(), "waited_for": self._history.cause(each.ended_s, each.took_s)}
                for each in reversed(self._slow)
            ],
        }

    async def _actors(self, _visitor: Visitor, _question: Question) -> Answer:
        """Return the statistics of actors and extensions.  Counts are totals."""
        found = cast("Actors", await reply_to(self._ask(self.node.actors)))
        actors = [{**each._asdict(), "text": described(each.module, each.name)} for each in found.actors]
        return {"actors": actors, "extensions": found.extensions}

    async def _leases(self, visitor: Visitor, _question: Question) -> Answer:
        """Return the leases that expire first, with some of their keys if the user can read those."""
        caller = visitor.caller
        path = "/etcdserverpb.Lease/"
        found = await self._call(path + "LeaseLeases", pb.LeaseLeasesRequest(), pb.LeaseLeasesResponse, caller)
        leases: list[dict[str, Any]] = []
        for lease in found.leases[:LEASES_MAX]:
            request = pb.LeaseTimeToLiveRequest(ID=lease.ID, keys=True)
            try:
                left = await self._call(path + "LeaseTimeToLive", request, pb.LeaseTimeToLiveResponse, caller)
            except Denied:  # the user cannot read their keys
                continue
            if left.TTL > 0:
                keys = [b64encode(key).decode() for key in left.keys[:KEYS_MAX]]
                leases.append(
                    {
                        "id": str(lease.ID),
                        "ttl": left.TTL,
                        "granted_ttl": left.grantedTTL,
                        "keys": keys,
                        "key_count": len(left.keys),
                    }
                )
        return {"count": len(found.leases), "leases": sorted(leases, key=lambda each: each["ttl"])}

    async def _archives(self, _visitor: Visitor, _question: Question) -> Answer:
        """Return the number of archives that this member is configured to write."""
        await self._look(WATCHED_S)
        return {"count": len(archives_in(self._numbers))}

    async def _archived(self, visitor: Visitor, question: Question) -> Answer:
        """Return archived changes of *key* before the revision *before*, if the user can read the key."""
        key, before = binary(question, "key"), whole(question, "before")
        request = pb.RangeRequest(key=key, count_only=True, serializable=True)
        header = (await self._call("/etcdserverpb.KV/Range", request, pb.RangeResponse, visitor.caller)).header
        await self._look(WATCHED_S)
        archives = archives_in(self._numbers)
        if not archives:
            raise Denied(404, "This member has no archive.")
        token = next((each for each in ARCHIVE_TOKENS if each not in self._waiting), 0)
        if not token:
            raise Denied(429, "The archive is busy. Please try again.")

        def read() -> None:
            result = ArchivedHistory(token, error="The archive cannot be read.")
            try:
                result = read_history(token, archives[0].url, header.cluster_id, key, before)
            finally:
                self.actor_ref.tell(result)

        Thread(target=read, name="Console", daemon=True).start()
        found = cast("ArchivedHistory", await reply_to(token))
        if found.error:
            raise Denied(503, found.error)
        return {"changes": found.changes, "more": found.has_more}

    async def _tail(self, visitor: Visitor, question: Question) -> Answer:
        """Return the changes in a range from *revision* on (0: now), once there are any or TAIL_S have passed."""
        position = WatchPosition(whole(question, "revision"))
        token = self._ask(
            lambda: self.node.watch(
                binary(question, "key"),
                binary(question, "range_end"),
                start_revision=position.next_revision,
                caller=visitor.caller,
            )
        )
        self.node.later(TAIL_S, Patience(token))
        while True:
            match await reply_to(token):
                case WatchUpdate(response=response) if response.events:
                    self.node.close(token)
                    position.take(response)
                    events = [
                        {
                            "type": "DELETE" if event.type == event.DELETE else "PUT",
                            "key": b64encode(event.kv.key).decode(),
                            "value": b64encode(event.kv.value[:VALUE_BYTES_MAX]).decode(),
                            "revision": str(event.kv.mod_revision),
                        }
                        for event in response.events
                    ]
                    return {"events": events, "revision": str(position.next_revision)}
                case WatchUpdate(response=response):
                    position.take(response)
                case StreamEnded(status=status, compact_revision=compacted):
                    if compacted:
                        return {"events": [], "revision": str(compacted)}
                    raise Denied(STATUSES.get(status.code, 503), status.message)
                case _:
                    self.node.close(token)
                    return {"events": [], "revision": str(position.next_revision)}

    def _member(self, member: pb.Member, own: pb.StatusResponse) -> dict[str, object]:
        """Return the state of *member*.  *own* is the status of this member."""
        number = str(member.ID)
        error = ""
        if self.node.member_id == member.ID:
            status, syncs = as_json(own), self._times[(SYNCS,)]
        else:
            self._members.ask(number, member.clientURLs)
            told = self._others.get(number)
            status, error = ({}, "") if told is None else (told.status, told.error)
            syncs = self._times[SYNCS, number]
        leads = status.get("leader") == number
        return {
            "id": number,
            "name": member.name or "(not started)",
            "urls": list(member.clientURLs),
            "role": "leader" if leads else "learner" if member.isLearner else "follower" if status else "unknown",
            "status": status,
            "error": error,
            "round_trip_s": self._times[ROUND_TRIPS, f"{member.ID:x}"].quantile(0.5) if status else None,
            "sync_s": syncs.quantile(0.99),
        }
