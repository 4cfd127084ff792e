"""Whether a follower should ask for the leadership, because it cannot dial its leader.

Raft keeps working over the connections that the leader dials. But renewals of leases need a connection in the other
direction, so the leader would revoke the leases of the followers' clients. Only a follower can notice that. It is also
the better leader, because it can be dialled.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.raft.fitness import COOLDOWN_TIMEOUTS
from actcd.core.raft.role import Role

if TYPE_CHECKING:
    from actcd.core.raft.node import RaftNode
    from actcd.core.types import MemberId

STREAMLESS_TIMEOUTS: Final = 10
"""Election timeouts without a stream from the leader. After a partition, a dial may still hang for seconds."""

RETRY_TIMEOUTS: Final = 3
"""The first pause between two requests. It doubles up to COOLDOWN_TIMEOUTS, so that leadership cannot flap."""


class Reach:
    """Tracks whether one member can reach its leader, across terms."""

    def __init__(self, node: RaftNode) -> None:
        self.dialled: frozenset[MemberId] = frozenset()
        """The members that have accepted this one's request for a stream."""
        self._node = node
        self._streamless_ticks = self._quiet_ticks = self._pause_ticks = 0
        self._unreached_term = 0

    def note_unreached(self, term: int) -> None:
        """Record that renewals have failed to reach the leader of *term* for an election timeout."""
        self._unreached_term = term

    def tick(self) -> bool:
        """Return whether to ask for the leadership now."""
        node, ticks = self._node, self._node.config.election_ticks
        is_led = node.role is Role.FOLLOWER and node.leader_id in node.conf_state.voters
        self._streamless_ticks = self._streamless_ticks + 1 if is_led and node.leader_id not in self.dialled else 0
        is_unreached = self._unreached_term == node.term or self._streamless_ticks >= STREAMLESS_TIMEOUTS * ticks
        self._unreached_term = 0
        self._quiet_ticks += 1
        if self._quiet_ticks > 2 * COOLDOWN_TIMEOUTS * ticks:
            self._pause_ticks = 0
        if not (is_led and is_unreached and self._quiet_ticks >= self._pause_ticks and self._does_better()):
            return False
        self._quiet_ticks = 0
        self._pause_ticks = min(max(2 * self._pause_ticks, RETRY_TIMEOUTS * ticks), COOLDOWN_TIMEOUTS * ticks)
        return True

    def _does_better(self) -> bool:
        """Whether a transfer to this member helps.

        It does not if the leader is silent, because that leader is replaced anyway. Nor does it if this member can dial
        none of the other voters, because the fault is then its own.
        """
        node = self._node
        others = set(node.conf_state.voters) - {node.id, node.leader_id}
        hears_leader = node.election_elapsed <= max(node.config.election_ticks // 2, 1)
        return hears_leader and node.promotable and node.is_fit_to_lead and (not others or bool(others & self.dialled))
