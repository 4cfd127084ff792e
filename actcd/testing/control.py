"""HTTP API for faults in a cluster, for test suites in other languages and for curl (docs/testing.md).

FastAPI generates /openapi.json from these functions and their docstrings.  All parameters are in the path or in the
query, so no request needs a body.
"""

from __future__ import annotations

import asyncio
import socket
import threading
from itertools import count
from typing import TYPE_CHECKING, Annotated, Any, Final, Self

import uvicorn
from fastapi import FastAPI, HTTPException, Query
from fastapi.middleware.trustedhost import TrustedHostMiddleware
from fastapi.responses import JSONResponse
from pydantic import BaseModel, Field

from actcd.cli.client.errors import CommandError

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from types import TracebackType

    from fastapi import Request, Response

    from actcd.testing.cluster import Cluster
    from actcd.testing.fault import Fault
    from actcd.testing.node import Node
    from actcd.testing.record import History

HOSTS: Final = ["127.0.0.1", "localhost"]
"""Accepted host names in requests.  Another name means that a web page has reached this server by DNS rebinding."""


# The names of these models are part of the OpenAPI description.
class Member(BaseModel):
    """A member of the cluster."""

    name: str
    url: str
    """URL for clients."""
    is_running: bool
    is_paused: bool


class Begun(BaseModel):
    """The number of a fault, which lasts until DELETE /faults/NUMBER or POST /heal."""

    fault: int


class Compacted(BaseModel):
    """The result of a compaction: the oldest revision that can still be read."""

    revision: int


class Client(BaseModel):
    """URLs of the members for one client of a recording."""

    urls: list[str]


class Verdict(BaseModel):
    """The result of a check."""

    holds: bool
    story: str = Field(description="The events that led to the failure, or why the recording is insufficient.")


class Refusal(BaseModel):
    """The reason why a request was rejected."""

    detail: str


REFUSALS: Final[dict[int | str, dict[str, Any]]] = {
    400: {"model": Refusal, "description": "An invalid value"},
    403: {"model": Refusal, "description": "A request of a web page"},
    404: {"model": Refusal, "description": "No such member, fault or recording"},
    503: {"model": Refusal, "description": "The cluster failed, or did not do it in time"},
}


class ControlServer:
    """Serves the API of a cluster on its own thread."""

    def __init__(self, cluster: Cluster, port: int) -> None:
        """Listen on *port* of 127.0.0.1; 0 selects a free port.  Raises OSError."""
        self._socket = socket.create_server(("127.0.0.1", port))
        self.url = f"http://127.0.0.1:{self._socket.getsockname()[1]}"
        self._server = uvicorn.Server(uvicorn.Config(make_app(cluster), log_level="warning"))
        self._thread = threading.Thread(target=self._server.run, args=([self._socket],), name="control")

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._server.should_exit = True
        self._thread.join()


def make_app(cluster: Cluster) -> FastAPI:
    """Return an ASGI application that controls *cluster*.  It handles one request at a time."""
    app = FastAPI(
        title="actcd dev",
        version="1",
        description="Faults for tests in a cluster. {member} is a name, or leader for the current leader.",
        docs=None,  # their pages load scripts from other sites
        responses=REFUSALS,
    )
    one_at_a_time = asyncio.Lock()
    faults: dict[int, Fault] = {}
    numbers = count(1)
    recordings: list[History] = []

    @app.middleware("http")
    async def admit(request: Request, answer: Callable[[Request], Awaitable[Response]]) -> Response:
        if "origin" in request.headers:  # browsers send it with every request of a page that may change something
            return JSONResponse({"detail": "not for web pages"}, 403)
        async with one_at_a_time:
            return await answer(request)

    app.add_middleware(TrustedHostMiddleware, allowed_hosts=HOSTS)

    @app.exception_handler(ValueError)
    async def refuse_value(request: Request, error: Exception) -> Response:
        return JSONResponse({"detail": f"{request.url.query}: {error}"}, 400)

    @app.exception_handler(CommandError)
    @app.exception_handler(TimeoutError)
    async def report_failure(_request: Request, error: Exception) -> Response:
        return JSONResponse({"detail": str(error)}, 503)

    def find(name: str) -> Node:
        if name == "leader":
            return cluster.leader
        for node in cluster.nodes:
            if node.name == name:
                return node
        raise HTTPException(404, f"there is no member {name}")

    def begin(fault: Fault) -> Begun:
        number = next(numbers)
        faults[number] = fault
        return Begun(fault=number)

    def describe(node: Node) -> Member:
        return Member(name=node.name, url=node.url, is_running=node.is_running, is_paused=node.is_paused)

    def recording() -> History:
        if not recordings:
            raise HTTPException(404, "there is no recording: start one with POST /record")
        return recordings[-1]

    def judge(holds: Callable[[], bool]) -> Verdict:
        try:
            return Verdict(holds=holds(), story="")
        except AssertionError as error:
            return Verdict(holds=False, story=str(error))

    @app.get("/members")
    def members() -> list[Member]:
        """Return all members, including stopped ones."""
        return [describe(node) for node in cluster.nodes]

    @app.get("/members/{member}")
    def member(member: str) -> Member:
        """Return one member.  For leader, wait for a pending election."""
        return describe(find(member))

    @app.post("/members/{member}/kill", status_code=201)
    def kill(member: str) -> Begun:
        """Kill the member.  Undo restarts it with its data."""
        return begin(find(member).kill())

    @app.post("/members/{member}/pause", status_code=201)
    def pause(member: str) -> Begun:
        """Suspend the member: connections stay open, and it does not respond."""
        return begin(find(member).pause())

    @app.post("/members/{member}/restart", status_code=204)
    def restart(member: str) -> None:
        """Kill the member, and restart it with its data."""
        find(member).restart()

    @app.post("/members/{member}/refuse", status_code=201)
    def refuse(member: str, method: str, code: str = "UNAVAILABLE", message: str = "refused by the test") -> Begun:
        """Fail all calls of a method, such as Put, with this gRPC status."""
        return begin(find(member).refuse(method, code, message))

    @app.post("/members/{member}/slow-disk", status_code=201)
    def slow_disk(member: str, delay: str = "100ms") -> Begun:
        """Delay each sync of the log by this duration."""
        return begin(find(member).slow_disk(delay))

    @app.post("/fill-disk", status_code=201)
    def fill_disk() -> Begun:
        """Reject writes as if the storage quota were used up."""
        return begin(cluster.leader.fill_disk())

    @app.post("/partition", status_code=201)
    def partition(part: Annotated[list[str], Query()]) -> Begun:
        """Split the network: members reach only those in the same part.  Example: part=node1&part=node2,node3."""
        return begin(cluster.partition(*({find(name) for name in each.split(",")} for each in part)))

    @app.post("/delay", status_code=201)
    def delay(delay: str) -> Begun:
        """Delay all messages between members, for example by 50ms."""
        return begin(cluster.delay(delay))

    @app.post("/drop", status_code=201)
    def drop(share: Annotated[float, Query(ge=0, le=1)]) -> Begun:
        """Drop this fraction of the messages between members, at random."""
        return begin(cluster.drop(share))

    @app.delete("/faults/{fault}", status_code=204)
    def undo(fault: int) -> None:
        """Undo a fault.  Repeated calls have no effect."""
        if fault not in faults:
            raise HTTPException(404, f"there was no fault {fault}")
        faults[fault].undo()

    @app.post("/heal", status_code=204)
    def heal() -> None:
        """Undo all faults, and wait for a leader."""
        cluster.heal()

    @app.post("/wipe", status_code=204)
    def wipe() -> None:
        """Undo all faults, and remove all keys, leases and history.  Revisions continue from the current one."""
        cluster.wipe()

    @app.post("/compact")
    def compact() -> Compacted:
        """Compact the history up to the current revision."""
        return Compacted(revision=cluster.leader.compact_now())

    @app.post("/leases/{lease}/expire", status_code=204)
    def expire(lease: int) -> None:
        """Revoke a lease now, which deletes its keys, as if it had expired."""
        cluster.leader.expire(lease)

    @app.post("/advance", status_code=204)
    def advance(duration: str, *, keep_leases: bool = False) -> None:
        """Skip a duration, such as 1h.  Leases expire, unless keep_leases renews them, as running clients would."""
        cluster.advance(duration, keep_leases=keep_leases)

    @app.post("/record", status_code=204)
    def record() -> None:
        """Start to record the calls of clients.  This discards an earlier recording."""
        recordings[:] = [cluster.record()]

    @app.post("/record/clients/{name}")
    def client(name: str) -> Client:
        """Return URLs for one client, whose calls are recorded under this name."""
        return Client(urls=recording().client(name).urls)

    @app.get("/record/linearizable")
    def linearizable() -> Verdict:
        """Check that every read returned the state at some moment during its call."""
        return judge(recording().linearizable)

    @app.get("/record/no-lost-updates")
    def no_lost_updates(prefix: str = "") -> Verdict:
        """Check that no client has overwritten a key that other clients had changed since it was read."""
        return judge(lambda: recording().no_lost_updates(prefix))

    @app.get("/record/locks-exclusive")
    def locks_exclusive(prefix: str, guards: str = "") -> Verdict:
        """Check that no client has written as the holder of a lock that another client held."""
        return judge(lambda: recording().locks_exclusive(prefix, guards=guards))

    return app
