"""Pipelined requests between members, through the real HTTP client and server on simulated TCP connections."""

from __future__ import annotations

from collections import deque
from functools import partial

from actcd.actors.messages.common import Reply
from actcd.actors.messages.peer_transport import PeerResponse
from actcd.net.http1.connection import Http1Connection
from actcd.net.rafthttp.client import request_head
from actcd.net.rafthttp.pipelining import PipelinedRequests
from actcd.net.rpc import Limits, Routes
from actcd.net.server_state import ServerState
from actcd.net.timer_wheel import TimerWheel
from actcd.net.transport import Transport

RETRANSMIT_S = 0.2
DIAL_TIMEOUT_S = 2.0


class Wire(Transport):
    """One end of a connection.  Its bytes arrive in order, and wait while the link is cut."""

    def __init__(self, network, link, dispatcher, *, has_dialled=False):
        self._info = {"peername": ("peer", 1)}
        self.protocol = self.other = None
        self._network, self._link, self._dispatcher = network, link, dispatcher
        self._has_dialled = has_dialled
        self._pieces = deque()
        self._is_closed = False

    def write(self, data):
        self._pieces.append(data)
        self._network.schedule.after(self._network.delay_s() + self._link.extra_s, self._arrive)

    def _arrive(self):
        if self._is_closed or not self._dispatcher.host.alive:
            return
        if self._link.cut or self._link.is_unpowered:
            self._network.schedule.after(RETRANSMIT_S, self._arrive)
        elif self.other.is_closing() or (self._has_dialled and self._link.refuses_dials):
            self.abort()
        else:
            self.other._dispatcher.call(partial(self.other._receive, self._pieces.popleft()))

    def _receive(self, data):
        if data and not self._is_closed:
            self.protocol.data_received(data)

    def is_closing(self):
        return self._is_closed or not self._dispatcher.host.alive

    def abort(self):
        if not self._is_closed:
            self._is_closed = True
            self._dispatcher.call(partial(self.protocol.connection_lost, None))

    close = write_eof = abort

    def get_write_buffer_size(self):
        return 0

    def pause_reading(self):
        """Do nothing: the buffers have no limit."""

    resume_reading = pause_reading


class Wires:
    """The lanes from one member to the others, and its server for theirs."""

    def __init__(self, member, network, dispatcher, http, log):
        self._member, self._network, self._dispatcher = member, network, dispatcher
        self._lanes = {}
        loop = dispatcher.loop
        self._server = ServerState(
            routes=Routes({}, {}),
            http=http,
            limits=Limits(),
            scheduler=loop,
            deadlines=TimerWheel(loop.time, loop.call_at),
            fatal=partial(dispatcher.fatal, "peer listener"),
            log=log,
        )

    def ask(self, asked):
        def answered(answer):
            asked.reply_to.tell(Reply(asked.token, answer and PeerResponse(answer.status, answer.body)))

        lane = self._lanes.setdefault((asked.member, asked.lane), PipelinedRequests(partial(self._dial, asked.member)))
        head = request_head(asked.method, asked.path, "http://peer", [("Content-Length", str(len(asked.body)))])
        self._dispatcher.call(partial(lane.ask, head + asked.body, asked.timeout_s, answered))

    def _dial(self, to, connection):
        network, loop = self._network, self._dispatcher.loop
        forth, back = network.link(self._member, to), network.link(to, self._member)
        far, round_trip_s = network.wires_of(to), 2 * network.delay_s() + forth.extra_s + back.extra_s
        if forth.cut or back.cut or forth.is_unpowered:
            loop.call_later(DIAL_TIMEOUT_S, connection.close)
        elif far is None or forth.refuses_dials:
            loop.call_later(round_trip_s, connection.close)
        else:
            here, there = Wire(network, forth, self._dispatcher, has_dialled=True), Wire(network, back, far._dispatcher)
            here.protocol, here.other = connection, there
            there.protocol, there.other = Http1Connection(far._server, there), here
            loop.call_later(round_trip_s, partial(connection.connection_made, here))
