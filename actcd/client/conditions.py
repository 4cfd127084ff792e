"""Conditions of transactions, such as ``Key("/a").version == 0``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NoReturn, SupportsIndex

from actcd.client.items import encode, interval
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from actcd.client.items import Text, Value


class Condition:
    """A comparison that the server evaluates.  It has no truth value in Python, so ``A and B`` cannot drop A."""

    __slots__ = ("compare", "further")

    def __init__(self, compare: rpc.Compare, *further: rpc.Compare) -> None:
        self.compare = compare
        self.further = further
        """Comparisons that have to hold, too."""

    def __bool__(self) -> NoReturn:
        raise TypeError(
            "a condition is evaluated by the server: list conditions in when=[A, B] instead of using "
            "'and', 'or', 'not', 'if' or a chain such as 0 < version < 5"
        )

    def __getattr__(self, name: str) -> Any:
        """Return a field of the message, such as `key`."""
        if name not in rpc.Compare.DESCRIPTOR.fields_by_name:
            raise AttributeError(name)
        return getattr(self.compare, name)

    def __eq__(self, other: object) -> bool:
        return self.compare == (other.compare if isinstance(other, Condition) else other)

    __hash__ = None  # type: ignore[assignment]  # as its message

    def __repr__(self) -> str:
        return f"Condition({' '.join(str(self.compare).split())})"


def compares_of(condition: Condition | rpc.Compare) -> tuple[rpc.Compare, ...]:
    """Return the messages of *condition*; raises TypeError."""
    if isinstance(condition, Condition):
        return condition.compare, *condition.further
    if isinstance(condition, rpc.Compare):
        return (condition,)
    raise TypeError(f"a condition is a comparison such as Key('/a').version == 1, not {condition!r}")


class _Field:
    """A field of a key."""

    __hash__ = None  # type: ignore[assignment]  # == makes a condition

    def __init__(self, key: bytes, end: bytes, target: rpc.Compare.CompareTarget, name: str) -> None:
        self._key, self._end, self._target, self._name = key, end, target, name

    def _compare(self, result: rpc.Compare.CompareResult, operand: int | bytes) -> Condition:
        compare = rpc.Compare(key=self._key, range_end=self._end, target=self._target, result=result)
        setattr(compare, self._name, operand)
        return Condition(compare)

    def __bool__(self) -> NoReturn:
        raise TypeError(f"the {self._name} of a Key can only be compared, for a condition in when=[...]")


class _Number(_Field):
    """A numeric field of a key; 0 if the key does not exist."""

    __hash__ = None

    def __eq__(self, other: SupportsIndex) -> Condition:  # type: ignore[override]
        return self._compare(rpc.Compare.EQUAL, int(other))

    def __ne__(self, other: SupportsIndex) -> Condition:  # type: ignore[override]
        return self._compare(rpc.Compare.NOT_EQUAL, int(other))

    def __lt__(self, other: int) -> Condition:
        return self._compare(rpc.Compare.LESS, int(other))

    def __gt__(self, other: int) -> Condition:
        return self._compare(rpc.Compare.GREATER, int(other))

    def __le__(self, other: int) -> Condition:
        return self < int(other) + 1

    def __ge__(self, other: int) -> Condition:
        return self > int(other) - 1


class _Content(_Field):
    """The value of a key, which can be compared byte by byte.  No condition on it holds for a key that is not there."""

    __hash__ = None

    def __eq__(self, other: Value) -> Condition:  # type: ignore[override]
        return self._compare(rpc.Compare.EQUAL, encode(other))

    def __ne__(self, other: Value) -> Condition:  # type: ignore[override]
        return self._compare(rpc.Compare.NOT_EQUAL, encode(other))

    def __lt__(self, other: Text) -> Condition:
        return self._compare(rpc.Compare.LESS, _ordered(other))

    def __gt__(self, other: Text) -> Condition:
        return self._compare(rpc.Compare.GREATER, _ordered(other))


def _ordered(operand: Value) -> bytes:
    """Encode the operand of < or >; raises TypeError for a number."""
    if isinstance(operand, int):
        raise TypeError(
            "etcd compares values as text, in which 9 > 100: compare numbers in update() or transaction(), "
            "or store and compare texts of equal length, such as '009'"
        )
    return encode(operand)


class Key:
    """A key in a condition.  For a prefix or a range, the condition must hold for each existing key."""

    def __init__(self, key: Text | None = None, *, prefix: Text | None = None, end: Text | None = None) -> None:
        self._key, self._end = interval(key, prefix, end)

    @property
    def value(self) -> _Content:
        """The value."""
        return _Content(self._key, self._end, rpc.Compare.VALUE, "value")

    @property
    def version(self) -> _Number:
        """The number of puts since the key's creation."""
        return _Number(self._key, self._end, rpc.Compare.VERSION, "version")

    @property
    def mod_revision(self) -> _Number:
        """The revision when it was put last."""
        return _Number(self._key, self._end, rpc.Compare.MOD, "mod_revision")

    @property
    def create_revision(self) -> _Number:
        """The revision when it was created."""
        return _Number(self._key, self._end, rpc.Compare.CREATE, "create_revision")

    @property
    def lease(self) -> _Number:
        """The id of the key's lease."""
        return _Number(self._key, self._end, rpc.Compare.LEASE, "lease")

    @property
    def exists(self) -> Condition:
        """The condition that the key exists."""
        return self.create_revision > 0

    @property
    def is_missing(self) -> Condition:
        """The condition that the key does not exist."""
        return self.create_revision == 0
