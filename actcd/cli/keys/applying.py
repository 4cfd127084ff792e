"""Writes the changes of a plan to a cluster."""

from __future__ import annotations

import re
from enum import Enum, auto
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.cli.client.errors import CallError
from actcd.cli.keys.denials import denial, is_denied
from actcd.cli.keys.plan import batches, transaction
from actcd.cli.keys.showing import key_text
from actcd.client.errors import EtcdError
from actcd.client.methods import TXN
from actcd.core.printable import printable
from actcd.proto.rpc_pb2 import TxnRequest

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Sequence

    from actcd.cli.client.connection import CommandClient
    from actcd.cli.keys.plan import Change

_GUARD_REFUSAL: Final = re.compile(r"\S+ refuses ")
"""The start of the error for a write that a guard refuses. Its code is the guard's choice."""


class Result(Enum):
    """The end of a transaction. Only the first has had an effect."""

    WRITTEN = auto()
    CHANGED_MEANWHILE = auto()
    REFUSED = auto()
    """By a guard, such as a schema."""
    TOO_LARGE = auto()


_REMEDIES: Final = {
    Result.REFUSED: "correct the refused values or set report-only for the guard",
    Result.TOO_LARGE: "shorten the values that are too large or raise max-request-bytes",
}


class Attempt(NamedTuple):
    """One transaction and its result."""

    changes: Sequence[Change]
    result: Result
    reason: str = ""
    """The server's error."""


def write_together(client: CommandClient, changes: Sequence[Change]) -> Attempt:
    """Make all *changes* or none. Raises CallError for failures that do not depend on their keys and values."""
    try:
        succeeded = client.call(TXN, transaction(changes)).succeeded
    except CallError as error:
        if isinstance(cause := error.__cause__, EtcdError) and _GUARD_REFUSAL.match(cause.server_text):
            return Attempt(changes, Result.REFUSED, cause.server_text)
        if error.is_too_large:
            return Attempt(changes, Result.TOO_LARGE, f"{error}; raise max-request-bytes")
        if is_denied(error):
            raise denial(error, f"write {key_text(_denied_key(client, changes))}") from error.__cause__
        raise
    return Attempt(changes, Result.WRITTEN if succeeded else Result.CHANGED_MEANWHILE)


def _denied_key(client: CommandClient, changes: Sequence[Change]) -> bytes:
    """Return the first key that the user may not write. Servers also check the branch that they do not execute."""
    while half := len(changes) // 2:
        try:
            client.call(TXN, TxnRequest(failure=transaction(changes[:half]).success))
            changes = changes[half:]
        except CallError as error:
            if not is_denied(error):
                raise
            changes = changes[:half]
    return changes[0].key


def write_all(client: CommandClient, changes: Iterable[Change]) -> Iterator[Attempt]:
    """Make all *changes* that can be made. Yield each written batch, and each single change that has failed."""
    for batch in batches(changes):
        yield from _write_or_halve(client, batch)


def _write_or_halve(client: CommandClient, batch: Sequence[Change]) -> Iterator[Attempt]:
    attempt = write_together(client, batch)
    if attempt.result is Result.WRITTEN or not (half := len(batch) // 2):
        yield attempt
    else:
        yield from _write_or_halve(client, batch[:half])
        yield from _write_or_halve(client, batch[half:])


def remedies(failed: Collection[Attempt]) -> str:
    """Return the steps without which the *failed* changes would fail again, each followed by a comma and a space."""
    return "".join(f"{text}, " for result, text in _REMEDIES.items() if any(each.result is result for each in failed))


def reason_text(attempt: Attempt, *, with_values: bool) -> str:
    """Return the server's error. That of a guard is `GUARD refuses KEY: REASON`, whose reason may quote the value."""
    if with_values or attempt.result is not Result.REFUSED:
        return printable(attempt.reason)
    return f"{printable(attempt.reason.partition(': ')[0])} (--show-values prints the reason)"


def failure_line(attempt: Attempt, *, with_values: bool) -> str:
    """Return the line for a single change that has failed."""
    key = key_text(attempt.changes[0].key)
    if attempt.result is Result.CHANGED_MEANWHILE:
        return f"left alone, because it was changed meanwhile: {key}"
    return f"left out {key}: {reason_text(attempt, with_values=with_values)}"
