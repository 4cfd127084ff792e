"""The hashes and revisions of the members' data, for the corruption checks."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse
from actcd.actors.messages.state_questions import PinnedView
from actcd.actors.runtime.scheduler import UPKEEP
from actcd.core import crc32c
from actcd.core.alarms.copy_mark import COPY_MARK
from actcd.core.alarms.corruption import PeerHash, PeerHashError
from actcd.core.membership.lost_data import publications_in
from actcd.core.mvcc.upkeep.hashing import HashKv, hash_kv_steps
from actcd.services.http.peer_requests import (
    CONFIRMED_MEMBERS_PATH,
    HASH_PATH,
    MEMBERS_PATH,
    decode_hash_response,
    decode_revision,
    encode_hash_request,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from actcd.actors.messages.common import MembershipUpdate, Reply
    from actcd.actors.messages.peer_transport import PeerTransportMessage
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.actors.runtime.scheduler import Scheduler
    from actcd.core.alarms.corruption import Answer
    from actcd.core.mvcc.view import View
    from actcd.core.types import MemberId

HASH_TIMEOUT_S: Final = 300.0
"""Timeout for the hash of one member. Hashing a large store takes long."""

_LATEST: Final = -1
"""The revision that requests the latest hash from an actcd. Between members, 0 means a compaction at revision 0."""


class MemberHashes:
    """Computes this member's hash, and requests those of the others."""

    def __init__(
        self,
        local: MemberId,
        replies: PendingReplies,
        peers: Address[PeerTransportMessage],
        scheduler: Scheduler,
        requester: Address[Reply],
        *,
        trusts_copies: bool = False,
    ) -> None:
        """With *trusts_copies*, every member's hash counts, as in etcd."""
        self._trusts_copies = trusts_copies
        self.is_copy = False
        """Whether this member's store had the COPY_MARK when it was last read."""
        self.cluster: MembershipUpdate | None = None
        """The members, once they are known."""
        self._local = local
        self._replies = replies
        self._peers = peers
        self._scheduler = scheduler
        self._requester = requester

    def others(self) -> list[MemberId]:
        """Return the ids of the other members."""
        members = () if self.cluster is None else self.cluster.members
        return [member.id for member in members if member.id != self._local]

    def voters(self) -> set[MemberId]:
        """Return the ids of the members that vote."""
        return {member.id for member in (self.cluster.members if self.cluster else ()) if not member.is_learner}

    def copies(self, answers: Mapping[MemberId, Answer]) -> set[MemberId]:
        """Return the members whose hashes do not count, among this one and those that gave *answers*."""
        if self._trusts_copies:
            return set()
        found = {member for member, answer in answers.items() if isinstance(answer, PeerHash) and answer.is_copy}
        return found | {self._local} if self.is_copy else found

    def own(self, then: Callable[[HashKv], None]) -> None:
        """Hash this member's current keys."""

        def with_view(view: View) -> None:
            self.is_copy = view.reader.get(COPY_MARK) is not None
            self._scheduler.run(hash_kv_steps(view, 0, crc32c.extend), then, UPKEEP)

        self._replies.query(PinnedView(), with_view)

    def request(
        self,
        members: Iterable[MemberId],
        revision: int,
        then: Callable[[dict[MemberId, Answer]], None],
        timeout_s: float = HASH_TIMEOUT_S,
        *,
        is_latest: bool = False,
    ) -> None:
        """Request the hashes of *members* at *revision*, and call *then* with all responses.

        With *is_latest*, they hash their latest revision, and the response is an error if that is another one. That of
        an etcd always is. It serves for the revision of a compaction, whose stored hash is not comparable.
        """
        asked = list(members)
        answers: dict[MemberId, Answer] = {}
        if not asked:
            then(answers)

        def with_answer(member: MemberId, answer: object) -> None:
            answers[member] = (
                decode_hash_response(answer.status, answer.body, revision, is_latest=is_latest)
                if isinstance(answer, PeerResponse)
                else PeerHashError("it does not respond", for_good=False)
            )
            if len(answers) == len(asked):
                then(answers)

        question = encode_hash_request(_LATEST if is_latest else revision)
        for member in asked:
            self._get_hash(member, question, partial(with_answer, member), timeout_s)

    def request_revision(
        self, cluster_id: int, member: MemberId, then: Callable[[int, bool], None], timeout_s: float
    ) -> None:
        """Call *then* with the revision of *member*, 0 without a response, and whether the read was linearizable.

        An actcd catches up before it lists its members, and computes nothing for the hash at revision 0.
        """

        def with_members(answer: object) -> None:
            if isinstance(answer, PeerResponse):
                has_caught_up = answer.status == HTTPStatus.OK
                self._get_hash(member, encode_hash_request(0), partial(with_hash, has_caught_up), timeout_s)
            else:
                with_hash(False, None)

        def with_hash(has_caught_up: bool, answer: object) -> None:
            # A member of another cluster may answer at this address.
            if isinstance(answer, PeerResponse) and answer.cluster_id == f"{cluster_id:x}":
                then(decode_revision(answer.body), has_caught_up)
            else:
                then(0, has_caught_up)

        self._get(member, CONFIRMED_MEMBERS_PATH, b"", with_members, timeout_s)

    def _get_hash(self, member: MemberId, question: bytes, then: Callable[[object], None], timeout_s: float) -> None:
        """Request a hash if *member* lists this one. One that was forced to be a new cluster keeps the old one's id."""

        def with_members(answer: object) -> None:
            listed = publications_in(answer.body) if isinstance(answer, PeerResponse) else {}
            if listed is None or self._local in listed:
                self._get(member, HASH_PATH, question, then, timeout_s)
            else:
                then(None)

        self._get(member, MEMBERS_PATH, b"", with_members, timeout_s)

    def _get(self, member: MemberId, path: str, body: bytes, then: Callable[[object], None], timeout_s: float) -> None:
        token = self._replies.expect(then)
        self._peers.tell(
            PeerRequest(token, member, "GET", path, body, self._requester, timeout_s, content_type="application/json")
        )
