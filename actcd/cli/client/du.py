"""`actcd du`: the prefixes and keys that fill a store."""

from __future__ import annotations

import json
import os
from base64 import b64encode
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.cli.client.du_sources import DENIED, Counted, count_running, count_stopped
from actcd.cli.client.errors import EXIT_INTERRUPTED, CallError, CommandError
from actcd.cli.client.options import HEX, client_of
from actcd.cli.client.usage_output import FORMAT, SEPARATOR, SHARED, bar, name_text, put_text
from actcd.cli.command import BadArguments, Command, Word
from actcd.cli.option import number_option, text_option
from actcd.cli.signals import interruptible
from actcd.cli.tools.output import ProgressLine
from actcd.core.printable import shortened
from actcd.core.sizes import human_size
from actcd.core.usage.disk_usage import LARGEST_MAX, NAME_BYTES_MAX, Usage
from actcd.inputs.kinds import Input
from actcd.proto.usage_pb2 import DiskUsageRequest

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.cli.command import Invocation

_DEPTH = number_option("depth", "Levels of prefixes below PREFIX", 2)
_PREFIXES = number_option("prefixes", f"Number of the largest prefixes to show, at most {LARGEST_MAX}", 25)
_KEYS = number_option("keys", f"Number of the largest keys to show, at most {LARGEST_MAX}", 5)
_FROM = text_option(
    "from", "Count a snapshot, or the data directory of a stopped actcd or etcd", "", "FILE", kind=Input.READ_PATH
)
_PAGE_TIMEOUT_S: Final = 60.0
"""A busy etcd can take seconds for one page of a large range."""
_BAR_WIDTH: Final = 12
_NAME_LENGTH_MAX: Final = 200


def _du(given: Invocation) -> None:
    as_json = given[FORMAT] == "json"
    if max(given[_PREFIXES], given[_KEYS]) > LARGEST_MAX:
        raise BadArguments(f"--prefixes and --keys can be at most {LARGEST_MAX}")
    request = DiskUsageRequest(
        prefix=os.fsencode(given.word(0)),
        depth=min(given[_DEPTH], NAME_BYTES_MAX),
        prefixes_max=given[_PREFIXES],
        keys_max=given[_KEYS],
        separator=os.fsencode(given[SEPARATOR]),
    )
    client = None if given[_FROM] else client_of(given)
    try:
        with interruptible(), ProgressLine() as progress:
            if client is None:
                counted = count_stopped(Path(given[_FROM]), request, progress)
            else:
                client.settings = client.settings._replace(timeout_s=max(client.settings.timeout_s, _PAGE_TIMEOUT_S))
                with client:
                    counted = count_running(client, request, progress)
    except CallError as error:
        advice = " (users other than root need a PREFIX that they may read)" if DENIED in str(error) else ""
        raise CommandError(f"{error}{advice}", error.exit_code) from error
    except OSError as error:
        raise CommandError(f"{error.filename or 'the temporary folder'}: {error.strerror}") from error
    except KeyboardInterrupt:
        raise CommandError("interrupted", EXIT_INTERRUPTED) from None
    put_text(json.dumps(_as_json(counted)) if as_json else "\n".join(lines(counted, as_hex=given[HEX])))
    if not (as_json or given[_FROM] or counted.usage.total.total_bytes) and _is_path(given.word(0)):
        put_text("\nNo key has this prefix. To count the file or folder of that name, use --from.")


def _is_path(text: str) -> bool:
    return os.path.exists(text)  # noqa: PTH110 - hides errors: any text may be a prefix


def _as_json(counted: Counted) -> dict[str, object]:
    def fields(usage: Usage) -> dict[str, object]:
        return {
            **usage._asdict(),
            "name": usage.name.decode(errors="backslashreplace"),
            "name_base64": b64encode(usage.name).decode(),
            "history_bytes": usage.history_bytes if counted.has_history else None,
        }

    total, prefixes, keys = counted.usage
    return {"total": fields(total), "prefixes": [*map(fields, prefixes)], "largest_keys": [*map(fields, keys)]}


def lines(counted: Counted, *, as_hex: bool = False) -> Iterator[str]:
    """Yield the table of prefixes, and that of the largest keys."""
    total, prefixes, keys = counted.usage

    def name(usage: Usage) -> str:
        return shortened(name_text(usage.name, as_hex=as_hex), _NAME_LENGTH_MAX)

    def row(usage: Usage, count: str, label: str) -> str:
        history = human_size(usage.history_bytes) if counted.has_history else "?"
        drawn = bar(usage.live_bytes, usage.history_bytes, total.total_bytes, _BAR_WIDTH)
        sizes = f"{human_size(usage.total_bytes):>7} {human_size(usage.live_bytes):>7} {history:>7}"
        return f"{sizes} {count:>10}  {drawn}  {label}"

    heading = f"{'TOTAL':>7} {'LIVE':>7} {'HISTORY':>7} {{:>10}}  {'':{_BAR_WIDTH}}  {{}}"
    yield heading.format("KEYS", "PREFIX")
    for usage, is_rest in _with_rests(total, prefixes):
        label = "(other keys)" if is_rest else name(usage) or "(all keys)"
        yield row(usage, f"{usage.keys:,}", "  " * usage.depth + label)
    if keys:
        yield ""
        yield heading.format("", "LARGEST KEYS")
        yield from (row(usage, "" if usage.keys else "deleted", name(usage)) for usage in keys)
    if not counted.has_history:
        yield "\nThe history is not counted, because etcd shows it only to root."


def _with_rests(parent: Usage, below: list[Usage]) -> Iterator[tuple[Usage, bool]]:
    """Yield *parent* and the tree *below* it. A prefix's remaining keys follow its children, marked True."""
    yield parent, False
    children = [each for each in below if each.depth == parent.depth + 1]
    for child in children:
        yield from _with_rests(
            child, [each for each in below if each is not child and each.name.startswith(child.name)]
        )
    keys, live_bytes, history_bytes = parent[2:]
    for child in children:
        keys, live_bytes, history_bytes = (
            keys - child.keys,
            live_bytes - child.live_bytes,
            history_bytes - child.history_bytes,
        )
    rest = Usage(b"", parent.depth + 1, keys, live_bytes, history_bytes)
    if children and rest.total_bytes:
        yield rest, True


COMMANDS = (
    Command(
        "du",
        "Show which prefixes and keys fill the store.\n\nLIVE is the size of the current keys with their values. "
        "HISTORY is that of replaced and deleted versions, which a compaction removes. An actcd counts by itself. Of "
        "an etcd, a snapshot is downloaded into the temporary folder; users other than root get the live keys alone.",
        _du,
        (Word("PREFIX", "Count only the keys that begin with it", optional=True),),
        (_DEPTH, _PREFIXES, _KEYS, SEPARATOR, _FROM),
        examples=("actcd du", "actcd du /registry/pods/ --depth 1", "actcd du --from backup.db -w json"),
        shared=SHARED,
    ),
)
