"""Routes the requests at the peer listeners that are not raft's: to actcd's own pages, or else to etcd's."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.actors.messages.seat import Describe
from actcd.actors.peer_transport.status_page import STATUS_PATH, serve_status
from actcd.actors.seat.wire import serve_report
from actcd.core.seats.report import REPORT_PATH
from actcd.services.http.peer import PeerHandler

if TYPE_CHECKING:
    from actcd.actors.messages.common import Reply
    from actcd.actors.messages.raft import QueryRaft
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.net.rafthttp.headers import Identity
    from actcd.net.rpc import HttpRequest, HttpResponder
    from actcd.services.http.peer import PeerNode


class PageRoutes:
    """Belongs to the actor at *reply_to*, which passes replies on to *replies*."""

    def __init__(
        self,
        reply_to: Address[Reply],
        replies: PendingReplies,
        node: PeerNode,
        identity: Identity,
        raft: Address[QueryRaft],
    ) -> None:
        self.reporter: Address[Describe] | None = None
        """The actor that describes this member's seat, if it has one."""
        self._reply_to = reply_to
        self._replies = replies
        self._identity = identity
        self._raft = raft
        self._etcd_pages = PeerHandler(node)

    def handle(self, request: HttpRequest, responder: HttpResponder) -> None:
        if request.path == REPORT_PATH and (reporter := self.reporter) is not None:
            serve_report(
                request, responder, lambda then: reporter.tell(Describe(self._replies.expect(then), self._reply_to))
            )
        elif (request.method, request.path) == ("GET", STATUS_PATH):
            serve_status(responder, self._identity, self._replies, self._raft)
        else:
            self._etcd_pages.handle(request, responder)
