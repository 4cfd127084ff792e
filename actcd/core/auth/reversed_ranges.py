"""Permission checks of ranges that end before they start, with etcd's answers.

Such a range contains no key, but a transaction may read it and write elsewhere, so all members of a cluster must reach
the same verdict.  etcd searches an interval tree: a red-black tree of the grants, ordered by start and then by end.
The search skips a subtree when the root's start is not before the range's end, which assumes that ranges are not
reversed.  The verdict therefore depends on the shape of the tree, and this module builds the same tree.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.key_encoding import FROM_KEY

if TYPE_CHECKING:
    from collections.abc import Iterable

LEFT: Final = 0
RIGHT: Final = 1

Bound = tuple[bool, bytes]
"""An exclusive end: whether it is unbounded, which sorts last, and the key."""


class _Node:
    __slots__ = ("children", "end", "is_red", "parent", "start")

    def __init__(self, start: bytes, end: Bound, parent: _Node | None) -> None:
        self.start = start
        self.end = end
        self.parent = parent
        self.children: list[_Node | None] = [None, None]
        self.is_red = True

    @property
    def side(self) -> int:
        """Whether this node is the left or the right child of its parent."""
        assert self.parent is not None
        return LEFT if self.parent.children[LEFT] is self else RIGHT


class GrantTree:
    """The permissions of one user for one type of access."""

    def __init__(self, ranges: Iterable[tuple[bytes, bytes]]) -> None:
        """Insert *ranges*, given as (key, range_end), in the order of the user's roles and their permissions."""
        self._root: _Node | None = None
        for key, range_end in ranges:
            self._insert(key, _bound(range_end) if range_end else (False, key + b"\x00"))

    def permits(self, key: bytes, range_end: bytes) -> bool:
        """Return whether etcd permits [key, range_end), where *range_end* is not greater than *key*."""
        return _finds(self._root, key, range_end)

    def _insert(self, start: bytes, end: Bound) -> None:
        parent, side, node = None, LEFT, self._root
        while node is not None:
            parent, side = node, LEFT if (start, end) < (node.start, node.end) else RIGHT
            node = node.children[side]
        new = _Node(start, end, parent)
        if parent is None:
            self._root = new
        else:
            parent.children[side] = new
        self._rebalance(new)

    def _rebalance(self, node: _Node) -> None:
        """Restore the red-black properties after inserting the red *node*, by the textbook's cases."""
        while (parent := node.parent) is not None and parent.is_red:
            grandparent = parent.parent
            assert grandparent is not None  # the root is black, so a red parent has a parent
            side = parent.side
            uncle = grandparent.children[1 - side]
            grandparent.is_red = True
            if uncle is not None and uncle.is_red:
                parent.is_red = uncle.is_red = False
                node = grandparent
                continue
            if node.side != side:
                self._rotate(parent, side)
                node, parent = parent, node
            parent.is_red = False
            self._rotate(grandparent, 1 - side)
        assert self._root is not None
        self._root.is_red = False

    def _rotate(self, node: _Node, side: int) -> None:
        """Move *node* down to *side*, and its child on the other side up."""
        child = node.children[1 - side]
        assert child is not None
        inner = node.children[1 - side] = child.children[side]
        if inner is not None:
            inner.parent = node
        child.parent = node.parent
        if node.parent is None:
            self._root = child
        else:
            node.parent.children[node.side] = child
        child.children[side] = node
        node.parent = child


def _finds(node: _Node | None, key: bytes, range_end: bytes) -> bool:
    """Return whether the search for [key, range_end) below *node* finds a permission that contains *key*."""
    if node is None:
        return False
    left, right = node.children
    if key < node.start:
        return _finds(left, key, range_end)
    if (False, key) < node.end:
        return True
    return node.start < range_end and (_finds(left, key, range_end) or _finds(right, key, range_end))


def _bound(range_end: bytes) -> Bound:
    return (True, b"") if range_end == FROM_KEY else (False, range_end)
