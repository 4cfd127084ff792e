"""The leases of a store under test."""

from __future__ import annotations


class FakeLeases:
    """A lease store that checks each attachment."""

    def __init__(self, attached: set[tuple[int, bytes]]) -> None:
        self.attached = attached

    def exists(self, lease_id: int, /) -> bool:
        return lease_id in {7, -7}

    def attach(self, lease_id: int, key: bytes, /) -> None:
        assert (lease_id, key) not in self.attached
        self.attached.add((lease_id, key))

    def detach(self, lease_id: int, key: bytes, /) -> None:
        self.attached.remove((lease_id, key))
