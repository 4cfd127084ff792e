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
from base64 import b64encode
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Final, NamedTuple, final

from actcd.actors.messages.extension import PeerStatus
from actcd.core.auth.permissions import READ, WRITE, KeyRanges
from actcd.extension import (
    ANONYMOUS,
    Actors,
    Caller,
    CallResult,
    ExtensionActor,
    Metrics,
    PageRequest,
    StreamEnded,
    StreamMessage,
    WatchUpdate,
)
from actcd.extensions.console.access import Denied, Sessions, check_reach
from actcd.extensions.console.archived_history import ArchivedHistory
from actcd.extensions.console.calls import as_json, filled, find_call
from actcd.extensions.console.leases import Leases
from actcd.extensions.console.members import Members, MemberState, MemberSyncs
from actcd.extensions.console.overview import UNWATCHED_S, Overview
from actcd.extensions.console.pages import Pages
from actcd.extensions.console.pending import PendingRequests, Timeout, Visitor
from actcd.extensions.console.usage import load, quota, space
from actcd.inputs.kinds import Input
from actcd.proto import rpc_pb2 as pb
from actcd.proto.paths import PATHS

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from actcd.extensions.console.pending import Answer, Question

CALLS_MAX: Final = 500
"""With this many pending requests, no point is added to the history.  It is half of the node's limit."""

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


@dataclass(frozen=True)
class ConsoleOptions:
    """Host names and permissions of the console."""

    changes: bool = False
    """Whether the page can change anything."""
    hosts: tuple[str, ...] = field(default=(), compare=False)
    """Host names under which browsers can open the console, besides the member's own.  With TLS any name works."""
    trusted_ca_file: Annotated[str, Input.READ_PATH] = ""
    """This and the next two are used for https:// client URLs of other members."""
    cert_file: Annotated[str, Input.READ_PATH] = ""
    key_file: Annotated[str, Input.READ_PATH] = ""

    @property
    def console_hosts(self) -> tuple[str, ...]:
        """For the listeners, which refuse the requests of pages under unknown names."""
        return self.hosts


class TakeSample(NamedTuple):
    """Sent to itself by a timer: add a point to the history."""


@final
class ConsoleActor(ExtensionActor):
    """Answers the requests of the console's pages.

    Owns: the history of the last ten minutes, sessions, requests that wait for the node.  Tells: the node; threads that
    query other members.  Fails when: its files are missing.
    """

    Options = ConsoleOptions
    pages = public_routes = ("/console", "/console/")  # access.py asks for the login
    runs_on_learners = True

    def setup(self) -> None:
        """Load the files of the pages, and start the history."""
        options: ConsoleOptions = self.node.options
        self._assets = {path.name: path.read_bytes() for path in ASSETS.iterdir() if path.suffix in TYPES}
        self._changes = options.changes
        self._sessions = Sessions(f"actcd-console-{self.node.member_id:x}")
        self._pending = PendingRequests(self.node)
        files = options.trusted_ca_file, options.cert_file, options.key_file
        members = Members(self.node, self._pending, self.actor_ref.tell, *files)
        self._overview = Overview(self.node, self._pending, members)
        pages = Pages(self.node, self._pending, self._overview, self.actor_ref.tell)
        self._leases = Leases(self._pending, changes=options.changes)
        self._answers: dict[str, Callable[[Visitor, Question], Coroutine[int, Any, Answer]]] = {
            "overview": self._overview.answer,
            "actors": pages.actors,
            "archives": pages.archives,
            "archived": pages.archived,
            "leader": self._overview.leader,
            "lease": self._leases.one,
            "leases": self._leases.page,
            "load": partial(load, self._pending),
            "login": self._login,
            "logout": self._logout,
            "quota": partial(quota, self._pending),
            "revoke": self._leases.revoke,
            "session": self._session,
            "space": partial(space, self.node, self._pending),
            "tail": pages.tail,
        }
        self.actor_ref.tell(TakeSample())

    def handle(self, message: object) -> None:
        """Continue the request that waits for *message*."""
        match message:
            case (
                CallResult()
                | Metrics()
                | Actors()
                | PeerStatus()
                | WatchUpdate()
                | StreamEnded()
                | StreamMessage()
                | Timeout()
                | ArchivedHistory()
            ):
                self._pending.resume(message.token, message)
            case PageRequest():
                self._pending.run(self._serve(message))
            case TakeSample():
                self.node.later(UNWATCHED_S, message)
                if len(self._pending.waiting) < CALLS_MAX:
                    self._pending.run(self._overview.sample(UNWATCHED_S / 2))
            case MemberState():
                self._overview.update_member(message)
            case MemberSyncs():
                self._overview.update_syncs(message)

    # -- HTTP --------------------------------------------------------------------------------------------------------

    async def _serve(self, asked: PageRequest) -> None:
        headers = [*HEADERS]
        try:
            check_reach(asked)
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
        # Each tab asks for its session regularly, even if it is not used.
        identity = self._sessions.identify(asked, self.node.clock.monotonic_s(), prolongs=name != "session")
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
        caller = Caller(visitor.caller.peer, ANONYMOUS)
        await self._pending.call(PATHS["Authenticate"], request, pb.AuthenticateResponse, caller)
        asked = visitor.asked
        if name not in asked.rules.users:
            raise Denied(503, "This member does not know the user yet. Please try again.")
        now_s = self.node.clock.monotonic_s()
        return {"cookie": self._sessions.open(name, asked.rules, now_s, secure=asked.request.secure)}

    async def _logout(self, visitor: Visitor, _question: Question) -> Answer:
        return {"cookie": self._sessions.close(visitor.asked)}

    async def _session(self, visitor: Visitor, _question: Question) -> Answer:
        """Return the member's name, the user, and what the console and the user's roles permit."""
        return {
            "member": self.node.member_name,
            "user": visitor.caller.identity.user,
            # A certificate or a proxy's token would identify the next request again.
            "can_log_out": visitor.asked.rules.enabled and visitor.asked.identity == ANONYMOUS,
            "certificate_name": visitor.asked.request.common_name,
            "auth": visitor.asked.rules.enabled,
            "changes": self._changes,
            "is_root": visitor.is_root,
            "readable": _ranges_as_json(visitor.permitted(READ)),
            "writable": _ranges_as_json(visitor.permitted(WRITE)),
        }

    async def _pass_on(self, visitor: Visitor, name: str, question: Question) -> Answer:
        method, request = find_call(name, question, changes=self._changes)
        return as_json(await self._pending.call(method.path, request, method.response, visitor.caller))


def _ranges_as_json(keys: KeyRanges) -> list[list[str]]:
    return [[b64encode(bound).decode() for bound in bounds] for bounds in keys.ranges()]
