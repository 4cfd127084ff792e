"""Describes the state of a node for the report of a failed test."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.cli.client.errors import CommandError

if TYPE_CHECKING:
    from actcd.testing.node import Node
    from actcd.testing.store import Change

CHANGES_MAX: Final = 20
LINES_MAX: Final = 40
VALUE_LENGTH_MAX: Final = 60


class Watched:
    """A node, and the length of its log when the test began to use it."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self._line_count = node.log.count

    def describe(self) -> str:
        """Return its state, its latest changes, and its log since the test began."""
        parts = [_state(self.node)]
        if lines := self.node.log.since(self._line_count)[-LINES_MAX:]:
            parts += ["log:", *(f"  {line}" for line in lines)]
        return "\n".join(parts)


def _state(node: Node) -> str:
    if node.failed is not None:
        return f"it has crashed: {node.failed!r}"
    if not node.is_running:
        return "it does not run"
    if node.is_paused:
        return "it is paused"
    try:
        leader_id, own_id = node.leader_id, node.member_id
        leads = "leads" if leader_id == own_id else f"follows {leader_id:x}" if leader_id else "knows no leader"
        lines = [f"member {own_id:x} {leads}, revision {node.revision}"]
        if changes := node.changes():
            lines += ["last changes:", *(f"  {_line(change)}" for change in changes[-CHANGES_MAX:])]
    except CommandError as error:
        return f"it does not answer: {error}"
    return "\n".join(lines)


def _line(change: Change) -> str:
    if change.value is None:
        return f"{change.revision} {change.key} deleted"
    value = change.value if len(change.value) <= VALUE_LENGTH_MAX else f"{change.value[:VALUE_LENGTH_MAX]}..."
    lease = f" (lease {change.lease:x})" if change.lease else ""
    return f"{change.revision} {change.key} = {value!r}{lease}"
