"""Several nodes in the program of a test suite, with a network between them that fails on demand.

Each node's peer URL leads through its own proxy, which can block or delay all traffic between members.  Clients can
always reach every node.
"""

from __future__ import annotations

import asyncio
import os
import threading
import time
from collections import Counter
from contextlib import ExitStack
from functools import partial
from itertools import chain
from types import MappingProxyType
from typing import TYPE_CHECKING, Final, Self

from actcd.cli.client.errors import CallError
from actcd.client import Client
from actcd.daemon.embed import READY_TIMEOUT_S, ManagedServer
from actcd.daemon.temporary_folder import TemporaryFolder
from actcd.testing.clock import SharedClock, read_duration_s
from actcd.testing.fault import Fault
from actcd.testing.node import Node, certificate_in
from actcd.testing.proxy import Proxy
from actcd.testing.record import History
from actcd.testing.seed import read_data

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence
    from pathlib import Path

    from actcd.testing.seed import Data

LEADER_TIMEOUT_S: Final = 30.0
POLL_S: Final = 0.01


class Cluster(ManagedServer):
    """A cluster for tests.  Its methods block until they have taken effect; call them from one thread at a time."""

    def __init__(
        self,
        size: int = 3,
        *,
        settings: Mapping[str, object] | None = None,
        extensions: Sequence[Mapping[str, object]] = (),
        data: Data = MappingProxyType({}),
        snapshot: str | Path | None = None,
        tls: bool = False,
        auth: bool | str = False,
        make_node: Callable[..., Node] = Node,
    ) -> None:
        """Create the members without starting them, with *settings* for all; the other arguments are those of Node.

        *make_node* selects how they run, for example ``partial(ProcessNode, ["etcd"])``.
        """
        if size < 1:
            raise ValueError(f"a cluster has at least one member, not {size}")
        self._data = read_data(data)
        self._process_id = os.getpid()
        self._all = ExitStack()
        self._client: Client | None = None
        self._loop = asyncio.new_event_loop()
        runner = threading.Thread(target=self._loop.run_forever, name="between members", daemon=True)
        runner.start()
        self._all.callback(self._loop.close)
        self._all.callback(runner.join)
        self._all.callback(self._loop.call_soon_threadsafe, self._loop.stop)
        if extensions:
            make_node = partial(make_node, extensions=extensions)
        if tls:
            make_node = partial(make_node, tls=self._new_certificate())
        if auth:
            make_node = partial(make_node, auth=auth)
        self.nodes = [
            make_node(name=f"node{number}", settings=settings, snapshot=snapshot) for number in range(1, size + 1)
        ]
        self.cacert, self.user = self.nodes[0].cacert, self.nodes[0].user
        """Those of each node."""
        clock = SharedClock(self.nodes, [self._loop])
        self._loop.time = clock.monotonic_s  # type: ignore[method-assign]  # for delays
        self._proxies: dict[Node, Proxy] = {}
        self._ids: dict[Node, str] = {}
        """Member ids, in hexadecimal."""
        self._parts: list[set[Node]] = [set(self.nodes)]
        """The parts of the network.  Members can reach only those in the same part."""
        for node in self.nodes:
            self._proxies[node] = proxy = Proxy(self._loop, node.peer_port)
            self._all.callback(proxy.close)
            node.peer_url = f"http://127.0.0.1:{proxy.port}"
            node.clock = clock
        initial_cluster = ",".join(f"{node.name}={node.peer_url}" for node in self.nodes)
        for node in self.nodes:
            node.joins(initial_cluster)
            self._all.push(node)
        self._recording = self._all.enter_context(ExitStack())

    @property
    def endpoints(self) -> list[str]:
        """Addresses for clients."""
        return [node.endpoint for node in self.nodes]

    def start(self, timeout_s: float = READY_TIMEOUT_S) -> Self:
        """Start all members and wait until all of them serve.  Raises the exceptions of Node.start."""
        with ExitStack() as begun:
            for node in self.nodes:
                begun.callback(node.stop)
                node.launch()
            for node in self.nodes:
                node.wait_until_ready(timeout_s)
                node.wait_for_extensions(timeout_s)
                node.secure()
            self._ids = {node: f"{node.member_id:x}" for node in self.nodes}
            data, self._data = self._data, {}
            self.nodes[0].put(data)
            begun.pop_all()
        return self

    def close(self) -> None:
        """Stop all members and remove their temporary data."""
        if self._is_inherited:
            return
        if self._client is not None:
            self._client.close()
        self._all.close()

    @property
    def client(self) -> Client:
        """A client of all members.  It is closed with the cluster; if it was closed earlier, this is a new one."""
        if self._client is None or self._client.is_closed:
            self._client = Client(self.endpoints, ca=self.cacert, user=self.user or None, ordered=True)
        return self._client

    @property
    def leader(self) -> Node:
        """The leader, once a majority follows it.  Raises TimeoutError after LEADER_TIMEOUT_S."""
        deadline_s = time.monotonic() + LEADER_TIMEOUT_S
        while time.monotonic() < deadline_s:
            active = [node for node in self.nodes if node.is_running and not node.is_paused]
            follows = {node: self._leader_of(node) for node in active}
            for part in self._parts:  # a leader that was cut off may take a while to step down
                for node in part & follows.keys():
                    followers = [other for other in part & follows.keys() if follows[other] == self._ids[node]]
                    if len(followers) > len(self.nodes) // 2:
                        node.wait_for_extensions()
                        return node
            time.sleep(POLL_S)
        raise TimeoutError(f"no node has led a majority for {LEADER_TIMEOUT_S} s")

    @property
    def followers(self) -> list[Node]:
        """All other nodes, including stopped ones."""
        leader = self.leader
        return [node for node in self.nodes if node is not leader]

    def partition(self, *parts: Collection[Node] | Node) -> Fault:
        """Split the network: members reach only those in the same part.

        Members not listed form a part of their own.
        """
        named = [{part} if isinstance(part, Node) else set(part) for part in parts]
        for node, count in Counter(chain(*named)).items():
            if node not in self.nodes:
                raise ValueError(f"{node!r} is not a node of this cluster")
            if count > 1:
                raise ValueError(f"{node.name} is in several parts")
        all_parts = [part for part in (*named, set(self.nodes).difference(*named)) if part]
        if len(all_parts) == 1:
            raise ValueError("all members are in one part, so the network is not split")
        self._connect(all_parts)
        return Fault(lambda: self._connect([set(self.nodes)]))

    def delay(self, delay: float | str) -> Fault:
        """Delay all messages between members by *delay*, in seconds or as text such as 50ms."""
        self._set_delay(read_duration_s(delay))
        return Fault(lambda: self._set_delay(0.0))

    def drop(self, share: float) -> Fault:
        """Drop this fraction of the messages between members, at random."""
        faults = ExitStack()
        for node in self.nodes:
            faults.enter_context(node.drop(share))
        return Fault(faults.close)

    def record(self) -> History:
        """Record the calls of all clients from now on, to check them later.  This ends an earlier recording."""
        self._recording.close()
        return self._recording.enter_context(History(self.nodes))

    def advance(self, duration: float | str, *, keep_leases: bool = False) -> None:
        """Skip *duration* for all members, as Node.advance does."""
        self.nodes[0].advance(duration, keep_leases=keep_leases)

    def catch_up(self, timeout_s: float = READY_TIMEOUT_S) -> None:
        """Do as Node.catch_up, for each member that runs and can reach the leader."""
        leader = self.leader
        for node in next(part for part in self._parts if leader in part):
            if node.is_running and not node.is_paused:
                node.catch_up(timeout_s)

    def heal(self) -> None:
        """Undo all faults of the network and of the nodes, and wait for a leader."""
        self._connect([set(self.nodes)])
        self._set_delay(0.0)
        for node in self.nodes:
            node.resume()
        stopped = [node for node in self.nodes if not node.is_running]
        for node in stopped:
            node.stop()  # reports a crash, once
            node.launch()
        for node in self.nodes:
            node.wait_until_ready()
            node.heal()
            node.wait_for_extensions()
        assert self.leader

    def wipe(self) -> None:
        """Undo all faults, and remove all keys, leases and history.  Revisions continue from the current one."""
        self._recording.close()
        self.nodes[0].clock.rewind()
        self.heal()
        self.leader.clear()

    def _new_certificate(self) -> tuple[Path, Path]:
        """Return one certificate for all members, with its key."""
        folder = TemporaryFolder()
        folder.reserve()
        self._all.callback(folder.remove)
        return certificate_in(folder.path / "tls")

    def _connect(self, parts: list[set[Node]]) -> None:
        self._parts = parts
        for part in parts:
            for node in part:
                self._proxies[node].block([self._ids[other] for other in self.nodes if other not in part])

    def _set_delay(self, delay_s: float) -> None:
        for proxy in self._proxies.values():
            proxy.delay(delay_s)

    def _leader_of(self, node: Node) -> str:
        try:
            return f"{node.leader_id:x}"
        except CallError:
            return ""
