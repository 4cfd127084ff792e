"""The true history of the keys in a simulation, where each value is written only once and so identifies its write."""

from __future__ import annotations

from typing import TYPE_CHECKING, override

from actcd.proto.kv_pb2 import KeyValue
from actcd.testing.history.revisions import Failure, Revisions

if TYPE_CHECKING:
    from collections.abc import Collection


class Model(Revisions):
    """The history of all keys and values."""

    def __init__(self) -> None:
        super().__init__()
        self._values: dict[bytes, int] = {}

    @override
    def learn(self, who: str, main: int, sub: int, kv: bytes, *, tombstone: bool) -> None:
        super().learn(who, main, sub, kv, tombstone=tombstone)
        if tombstone:
            return
        value = KeyValue.FromString(kv).value
        first = self._values.setdefault(value, main)
        if value and first != main:  # the keys of locks have no value
            raise Failure(f"the write of {value!r} took effect at revision {first} and again at {main}")

    @property
    def values(self) -> Collection[bytes]:
        """All values that were ever written."""
        return self._values.keys()

    def revision_of(self, value: bytes) -> int | None:
        """Return the revision at which *value* was written; None if it never was."""
        return self._values.get(value)
