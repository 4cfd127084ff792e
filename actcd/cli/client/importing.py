"""`actcd import`: show how a file of keys differs from a cluster, ask, and apply it."""

from __future__ import annotations

import os
import sys
from contextlib import nullcontext, suppress
from operator import attrgetter
from typing import TYPE_CHECKING, Final

from actcd.cli.client.errors import EXIT_INTERRUPTED, EXIT_INVALID_INPUT, CallError, CommandError, report
from actcd.cli.client.options import GLOBAL, HEX, WRITE_OUT, lasting_client_of
from actcd.cli.client.usage_output import put_text
from actcd.cli.command import BadArguments, Command, Word
from actcd.cli.keys.applying import Result, failure_line, reason_text, remedies, write_all, write_together
from actcd.cli.keys.denials import is_denied
from actcd.cli.keys.file_reader import BadKeyFile, place, read_key_file
from actcd.cli.keys.plan import batches, plan_import
from actcd.cli.keys.prefix_slips import move_slip, prune_slip
from actcd.cli.keys.present import read_keys, read_prefix, read_revision
from actcd.cli.keys.showing import SHOW_VALUES, key_text, keys_text, planned_text, shows_values
from actcd.cli.keys.undoing import undo_text
from actcd.cli.option import switch, text_option
from actcd.cli.signals import interruptible
from actcd.cli.tools.output import ProgressLine
from actcd.client.errors import OutcomeUnknown
from actcd.core.prefixes import is_stray_cursor
from actcd.core.progress import ignore_progress
from actcd.files.errors import error_text
from actcd.inputs.files import DATA_BYTES_MAX, read_bytes, read_rest
from actcd.inputs.kinds import Input

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.cli.client.connection import CommandClient
    from actcd.cli.command import Invocation
    from actcd.cli.keys.entries import Entry, KeyFile
    from actcd.cli.keys.plan import Change, Plan

_PREFIX = text_option("prefix", "The prefix of all keys in the file", kind=Input.PREFIX)
_DEST_PREFIX = text_option("dest-prefix", "Replacement of that prefix in the cluster", kind=Input.PREFIX)
_NO_DEST_PREFIX = switch("no-dest-prefix", "Remove that prefix in the cluster")
_PRUNE = switch("prune", "Delete the keys that the file lacks, below --dest-prefix or else --prefix")
_ALLOW_EMPTY = switch("allow-empty", "Let --prune delete all keys of the prefix if the file has none")
_EXACT = switch("exact-prefixes", "Accept prefixes that seem to lack a last slash, or to have one too many")
_LEASED = switch("leased", "Also change and delete keys that have a lease, which they keep, and import those of a dump")
_YES = switch("yes", "Do not ask")
_DRY_RUN = switch("dry-run", "Only show the changes")
_EXIT_CODE = switch("exit-code", "With --dry-run, exit with 1 if there are changes, and with 2 or more after an error")

_STANDARD_INPUT: Final = ("-", "/dev/stdin")
_TERMINAL = "/dev/tty"
_TRIED_BYTES_MAX: Final = 10 << 20
"""Larger imports are not tried as one transaction. etcd recommends no higher limit for requests."""
_EXIT_DIFFERENT: Final = 1
_EXIT_TROUBLE: Final = 2
"""With --exit-code, it replaces the 1 of errors, so that a pipeline does not take an outage for drift."""
_UNCHANGED: Final = "nothing was changed"
_IF_INTERRUPTED: Final = "If it is interrupted, run it again to complete it."


def _run(given: Invocation) -> None:
    if not given[_EXIT_CODE]:
        _import(given)
        return
    if not given[_DRY_RUN]:
        raise BadArguments("--exit-code needs --dry-run")
    try:
        changes = _import(given)
    except CommandError as error:
        raise CommandError(str(error), max(error.exit_code, _EXIT_TROUBLE)) from error
    except OSError as error:
        raise CommandError(error_text(error), _EXIT_TROUBLE) from error
    if changes:
        raise CommandError("", _EXIT_DIFFERENT)


def _import(given: Invocation) -> Sequence[Change]:
    """Return the changes of the preview."""
    prefix, there = _prefixes(given)
    name = "standard input" if given.word(0) in _STANDARD_INPUT else given.word(0)
    file = _read_file(given.word(0), name)
    if file.leased and not given[_LEASED]:
        report(f"left out {keys_text(len(file.leased))} with a lease in the dump: --leased imports such keys")
    wanted = _wanted([*file.entries, *file.leased] if given[_LEASED] else file.entries, name, prefix, there)
    _refuse_slip(given, move_slip(wanted, prefix, there))
    with lasting_client_of(given) as client:
        with ProgressLine() as progress:
            present = (
                read_prefix(client, there, progress).keys if given[_PRUNE] else read_keys(client, wanted, progress)
            )
        found = plan_import(wanted, present, changes_leased=given[_LEASED])
        if found.changes and not wanted and not given[_ALLOW_EMPTY]:
            advice = "To delete all keys of the prefix, add --allow-empty"
            raise CommandError(f"the file has no keys, so {_UNCHANGED}. {advice}", EXIT_INVALID_INPUT)
        deleted = (each.key for each in found.changes if each.value is None)
        _refuse_slip(given, prune_slip(wanted, deleted, prefix, there))
        if file.may_be_cut and (given[_YES] or given[_DRY_RUN]):  # otherwise a person checks the preview
            _refuse_cut(found, name, there + max(file.entries, key=attrgetter("line")).key.removeprefix(prefix))
        _show(found, with_values=shows_values(given))
        if found.changes:
            _apply(given, client, found.changes)
    return found.changes


def _prefixes(given: Invocation) -> tuple[bytes, bytes]:
    """Return the prefix in the file, and that in the cluster. An empty one may be a variable that is not set."""
    if _DEST_PREFIX in given and given[_NO_DEST_PREFIX]:
        raise BadArguments("--dest-prefix and --no-dest-prefix exclude each other")
    if _DEST_PREFIX in given and not given[_DEST_PREFIX]:
        raise BadArguments("--dest-prefix is empty: to remove the prefix, use --no-dest-prefix")
    there = "" if given[_NO_DEST_PREFIX] else given[_DEST_PREFIX] or given[_PREFIX]
    if given[_PRUNE] and not there:
        raise BadArguments("--prune deletes only below a prefix: name one with --prefix or --dest-prefix")
    return os.fsencode(given[_PREFIX]), os.fsencode(there)


def _refuse_slip(given: Invocation, slip: str) -> None:
    if slip and not given[_EXACT]:
        raise BadArguments(f"{slip} (or add --exact-prefixes, if this result is intended)")


def _refuse_cut(found: Plan, name: str, last_key: bytes) -> None:
    """Raise CommandError if a cut in the file's last line would store half a value, or delete the keys after it."""
    if any(each.value is None or each.key == last_key for each in found.changes):
        raise CommandError(
            f"{place(name, 0)} ends within a line, so it may be cut off, and {_UNCHANGED}: end its last line",
            EXIT_INVALID_INPUT,
        )


def _read_file(path: str, name: str) -> KeyFile:
    if path in _STANDARD_INPUT:
        content = read_rest(sys.stdin.buffer, name, DATA_BYTES_MAX)
    else:
        content = read_bytes(path, DATA_BYTES_MAX)
    try:
        file = read_key_file(content, name)
    except BadKeyFile as error:
        raise CommandError(str(error), EXIT_INVALID_INPUT) from error
    if file.is_blank:
        raise CommandError(f"{place(name, 0)} is empty", EXIT_INVALID_INPUT)
    return file


def _wanted(entries: Sequence[Entry], name: str, prefix: bytes, there: bytes) -> dict[bytes, bytes]:
    """Return the keys of the file, moved from *prefix* to *there*, and their values."""
    wanted: dict[bytes, Entry] = {}
    for entry in entries:
        key = there + entry.key.removeprefix(prefix)
        first = wanted.setdefault(key, entry)
        if not entry.key.startswith(prefix):
            fault = f"is not below the prefix {key_text(prefix)}"
        elif not key:
            fault = "would be empty without its prefix"
        elif first is not entry:
            fault = f"is also in line {first.line}" if first.line else "occurs twice"
        else:
            continue
        raise CommandError(f"{place(name, entry.line)}: the key {key_text(entry.key)} {fault}", EXIT_INVALID_INPUT)
    return {key: entry.value for key, entry in wanted.items() if not is_stray_cursor(key, there)}


def _show(found: Plan, *, with_values: bool) -> None:
    """Print the preview. Raises CommandError if the file cannot be applied in full."""
    changes = found.changes
    if leased := [each for each in found.withheld if each.value is not None]:
        put_text("\n".join(f"~ {key_text(each.key)} has a lease" for each in leased))
        raise CommandError(
            f"{_UNCHANGED}, because the file has other values for {keys_text(len(leased))} with a lease. Remove such "
            "keys from the file, or add --leased"
        )
    added_count = sum(each.present is None for each in changes)
    deleted_count = sum(each.value is None for each in changes)
    changed_count = len(changes) - added_count - deleted_count
    lines = [
        *(planned_text(each, with_values=with_values) for each in changes),
        f"{added_count} to add, {changed_count} to change, {deleted_count} to delete, {found.same_count} unchanged",
    ]
    if found.withheld:
        lines.append(f"keeping {keys_text(len(found.withheld))} with a lease: --leased deletes such keys, too")
    put_text("\n".join(lines))


def _apply(given: Invocation, client: CommandClient, changes: Sequence[Change]) -> None:
    """Ask, and write. No request reveals a server's limits, so one transaction is tried first."""
    is_small = len(next(batches(changes))) == len(changes)
    if not is_small:
        put_text(f"This import is not atomic, unless the server allows larger transactions. {_IF_INTERRUPTED}")
    if given[_DRY_RUN]:
        return
    _confirm(given)
    put_text(undo_text(given, changes, read_revision(client, changes[0].key)))  # first, as the import may be killed
    if sum(each.size_bytes for each in changes) <= _TRIED_BYTES_MAX or is_small:
        if _write_atomically(client, changes, with_values=shows_values(given)):
            return
        if is_small:
            put_text(f"The server allows only smaller transactions, so this import is not atomic. {_IF_INTERRUPTED}")
            _confirm(given)
    _write_in_parts(client, changes, with_values=shows_values(given))


def _confirm(given: Invocation) -> None:
    """Raise CommandError unless the user agrees. If standard input is the file, the answer comes from the terminal."""
    if given[_YES]:
        return
    is_piped = given.word(0) in _STANDARD_INPUT
    with suppress(OSError), open(_TERMINAL) if is_piped else nullcontext(sys.stdin) as terminal:  # noqa: PTH123
        if terminal.isatty():
            sys.stderr.write("Apply these changes? [y/N] ")
            sys.stderr.flush()
            if terminal.buffer.readline().strip().lower() in {b"y", b"yes"}:
                return
            raise CommandError(_UNCHANGED)
    raise CommandError(f"{_UNCHANGED}, because there is no terminal to ask: add --yes or --dry-run")


def _write_atomically(client: CommandClient, changes: Sequence[Change], *, with_values: bool) -> bool:
    """Return False if *changes* need several transactions. Raises CommandError."""
    try:
        attempt = write_together(client, changes)
    except CallError as error:
        if isinstance(error.__cause__, OutcomeUnknown):
            raise CommandError(f"{error}. All changes were made, or none: run the import again to see") from error
        raise
    if attempt.result is Result.WRITTEN:
        put_text(f"changed {keys_text(len(changes))} in one transaction")
        return True
    if attempt.result is Result.CHANGED_MEANWHILE:
        now = read_keys(client, [each.key for each in changes], ignore_progress)
        for each in changes:
            if (now[each.key].mod_revision if each.key in now else 0) != each.expected_revision:
                put_text(f"changed since the preview: {key_text(each.key)}")
        raise CommandError(f"{_UNCHANGED}, because keys have changed since the preview: run the import again")
    if attempt.result is Result.TOO_LARGE and len(changes) > 1:
        return False
    raise CommandError(f"{_UNCHANGED}: {reason_text(attempt, with_values=with_values)}")


def _write_in_parts(client: CommandClient, changes: Sequence[Change], *, with_values: bool) -> None:
    """Make the puts, and if all succeed, the deletions: a key must not go before the key that replaces it exists."""
    puts = [each for each in changes if each.value is not None]
    deletions = [each for each in changes if each.value is None]
    done_count = 0

    def advice(steps: str) -> str:
        return f"{steps}{'then ' if steps else ''}run the import again to complete it"

    def broken_off(reason: object, steps: str = "") -> str:
        return f"{reason}. At least {done_count} of {len(changes)} changes are made: {advice(steps)}"

    try:
        with interruptible(), ProgressLine() as progress:
            for stage in (puts, deletions):
                failed = []
                for attempt in write_all(client, stage):
                    if attempt.result is Result.WRITTEN:
                        done_count += len(attempt.changes)
                        progress("changes", done_count, len(changes))
                    else:
                        failed.append(attempt)
                        progress.clear()
                        put_text(failure_line(attempt, with_values=with_values))
                if failed:
                    raise CommandError(f"{_balance(len(puts), len(deletions), done_count)}: {advice(remedies(failed))}")
    except CallError as error:
        steps = "get that permission or remove such keys from the file, " if is_denied(error) else ""
        raise CommandError(broken_off(error, steps), error.exit_code) from error
    except KeyboardInterrupt:
        raise CommandError(broken_off("interrupted"), EXIT_INTERRUPTED) from None
    put_text(f"changed {keys_text(done_count)}")


def _balance(put_count: int, deletion_count: int, done_count: int) -> str:
    """Return which changes are made, after the failed puts or the failed deletions were listed."""
    written_count = min(done_count, put_count)
    text = f"wrote {written_count} of {keys_text(put_count)}"
    if deletion_count:
        text += f", and deleted {done_count - written_count} of {deletion_count}"
    if written_count == put_count:
        return f"{text}. The keys that are listed above were not deleted"
    return f"{text}. The keys that are listed above were not written{', so none was deleted' * (deletion_count > 0)}"


IMPORT = Command(
    "import",
    "Apply a YAML or JSON file of keys and values, such as one of 'actcd export' or 'etcdctl get -w json'.\n\nIt "
    "shows the changes and asks. It writes only keys that differ, and none that has changed since that preview. An "
    "import that fits into one transaction is atomic. A larger one says so, and is completed by running it again.",
    _run,
    (Word("FILE", "The file; - is standard input", kind=Input.READ_PATH),),
    (
        _PREFIX,
        _DEST_PREFIX,
        _NO_DEST_PREFIX,
        _PRUNE,
        _ALLOW_EMPTY,
        _EXACT,
        _LEASED,
        _YES,
        _DRY_RUN,
        _EXIT_CODE,
        SHOW_VALUES,
    ),
    examples=(
        "actcd import config.yaml",
        "actcd import config.yaml --prefix /config/ --prune --yes",
        "actcd import config.yaml --prefix /config/ --prune --dry-run --exit-code",
        "actcd export /staging/ | actcd import - --prefix /staging/ --dest-prefix /production/",
    ),
    shared=tuple(option for option in GLOBAL if option not in (WRITE_OUT, HEX)),
)
COMMANDS: Final = (IMPORT,)
