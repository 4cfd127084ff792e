"""The reference of settings, commands, metrics and log events, from the declarations that the program uses."""

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from functools import cache
from itertools import groupby
from textwrap import dedent
from typing import Final

from actcd.cli.client.options import GLOBAL
from actcd.cli.command import Command
from actcd.cli.help import help_of, option_lines
from actcd.cli.tools.programs import program
from actcd.config.schema import DECLARED
from actcd.config.setting import Setting
from actcd.core.log_rates import RATES
from actcd.daemon.logging.events import SECTIONS
from actcd.services.http.metric_families import FAMILIES

SETTINGS: Final = """\
# Settings

A member takes its settings either from the file of `--config-file`, or from flags and environment variables.
[Configuring a member](../operating.md) explains how.
The [sample file](../../config/actcd.sample.yaml) has all keys, and `actcd help flags` prints all flags.

Unless its entry says otherwise, a setting such as `data-dir` is also a key of the file, has the flag `--data-dir`,
and has the variable `ETCD_DATA_DIR`.

Write a duration with its unit, such as `5s`. As in etcd, a plain number in a file means nanoseconds."""

COMMANDS: Final = """\
# Commands

Without a command, `actcd` starts a member with its [settings](settings.md).
Commands that are also in etcdctl have its flags and output, and work with any etcd.
`actcd COMMAND --help` prints a command's part of this page.
A command whose output is closed before its work is done exits with 141, but `dump-db` and `dump-log` exit with 0."""

COMMON_FLAGS: Final = """\
## Common flags

Commands that connect to a member as a client take these flags.
Each has a variable: `--dial-timeout` is `ETCDCTL_DIAL_TIMEOUT`.
Most other commands [accept and ignore them](../compatibility.md#command-lines-of-etcdctl-and-etcdutl)."""

WITHOUT_EFFECT: Final = "Accepted for compatibility with etcd's programs; has no effect"
COMMON_FLAGS_APPLY: Final = "The [common flags](#common-flags) apply, too."

REPEATS_MIN: Final = 2
"""A flag that at least this many commands of a group have is explained once, above them."""

METRICS: Final = """\
# Metrics

`/metrics` serves the metrics below, and [Monitoring](../monitoring.md) says which to look at first.
A metric of a feature that is off is missing.
Extensions add metrics of their own, such as [those of webhooks](webhooks.md#metrics)."""

ETCDS_METRICS: Final = """\
## etcd's metrics

These have etcd's names, types and labels, so that its dashboards and alerts work.
[Compatibility](../compatibility.md#metrics) lists those that are missing, always zero, or served only by the proxy."""


def settings() -> str:
    blocks = [SETTINGS]
    for title, group in groupby(DECLARED, key=lambda declared: declared.title):
        blocks.append(f"## {title}")
        for declared in group:
            blocks += _setting(declared.setting)
    return _page(blocks)


def _setting(setting: Setting) -> list[str]:
    default = setting.default_text
    facts = [f"Default: {setting.shown_default or (f'`{default}`' if default else 'none')}"]
    if setting.file_key != setting.name:
        facts.append(f"File: `{setting.file_key}`" if setting.file_key else "Not in the file")
    if not setting.flag:
        facts.append("Only in the file")
    notes = f" Note: {setting.note.removesuffix('.')}." if setting.note else ""
    notes += " A running member follows changes in the file." if setting.reloads else ""
    return [f"### {setting.name}", _as_text(setting.meaning + notes), " · ".join(facts)]


def metrics() -> str:
    own = [name for name in FAMILIES if name.startswith("actcd_")]
    etcds = [name for name in FAMILIES if name not in own]
    return _page([METRICS, "## actcd's own metrics", _families(own), ETCDS_METRICS, _families(etcds)])


def _families(names: Iterable[str]) -> str:
    lines = []
    for name in sorted(names):
        family = FAMILIES[name]
        labels = f"; by {_listed(family.labels)}" if family.labels else ""
        lines.append(f"- `{name}` ({family.kind}{labels}): {_as_text(family.text)}")
    return "\n".join(lines)


def rates() -> str:
    """Return the table of the events whose rate is limited."""
    lines = ["| event | lines at once | then one in | subject |", "|---|---:|---:|---|"]
    for event, rate in sorted(RATES.items()):
        lines.append(f"| `{event}` | {rate.burst} | {rate.interval_s:g} s | {', '.join(rate.subject)} |")
    return "\n".join(lines)


def log_events() -> str:
    """Return a heading and a table for each section of the log's events."""
    blocks = []
    for title, events in SECTIONS.items():
        lines = ["| msg | level, event | fields | meaning |", "|---|---|---|---|"]
        for event in events:
            if not (event.id or event.meaning):
                continue  # the row would only repeat the line
            level = f"{event.level} `{event.id}`" if event.id else event.level
            cells = (event.message, level, event.fields, event.meaning)
            lines.append("|" + "".join(f" {cell} |" if cell else " |" for cell in cells))
        blocks += [f"## {title}", "\n".join(lines)]
    return "\n\n".join(blocks)


def commands() -> str:
    blocks = [COMMANDS, COMMON_FLAGS, "\n".join(_common_entries())]
    every = sorted(program().commands, key=lambda command: command.name)
    # `defrag` is declared twice: for running members, and for a stopped one.
    for name, forms in groupby(every, key=lambda command: command.name):
        blocks.append(f"## {name}")
        for form in forms:
            blocks += _command(form, name)
    return _page(blocks)


def _command(command: Command, path: str) -> Iterator[str]:
    if all(below.meaning != command.meaning for below in command.commands):
        yield _as_text(command.meaning)
    if not command.commands:
        yield from _details(command, path, ())
        if _is_client(command):
            yield COMMON_FLAGS_APPLY
        return
    helps = {below.name: _help(below, f"{path} {below.name}") for below in command.commands}
    counts = Counter(entry for text in helps.values() for entry in _entries(text.partition("\nExamples:")[0]))
    flags = [entry for entry in counts if entry.startswith("- `-") and entry not in _common_entries()]
    repeated = [entry for entry in flags if counts[entry] >= REPEATS_MIN]
    are_clients = all(map(_is_client, command.commands))
    if are_clients:
        yield "The [common flags](#common-flags) apply to all of these commands."
    if repeated:
        yield from ("Several of these commands take:", "\n".join(repeated))
    for below in command.commands:
        yield f"### {path} {below.name}"
        yield _as_text(below.meaning)
        yield from _details(below, f"{path} {below.name}", repeated)
        if _is_client(below) and not are_clients:
            yield COMMON_FLAGS_APPLY


def _is_client(command: Command) -> bool:
    return any(option in GLOBAL for option in command.shared)


def _help(command: Command, path: str) -> str:
    """Return the usage, words, flags and examples of *command*, without the common flags that it shares."""
    unlisted = tuple(option for option in command.shared if option not in GLOBAL)
    own = command._replace(meaning="", options=command.options + unlisted, shared=(), ignored=())
    return help_of(own, f"actcd {path}").strip()


def _details(command: Command, path: str, repeated: Collection[str]) -> Iterator[str]:
    """Convert the help of *command*, so that its lines can be wrapped to any width. Only name *repeated* flags."""
    text, _, examples = _help(command, path).partition("\n\nExamples:\n")
    usage = text.partition("\n")[0].removeprefix("Usage: ")
    yield f"```text\n{usage}\n```"
    entries = _entries(text)
    idle = [entry for entry in entries if WITHOUT_EFFECT in entry]
    lines = [entry for entry in entries if entry not in (*repeated, *_common_entries(), *idle)]
    for explained, link in (
        (repeated, f"[As above](#{path.partition(' ')[0]})"),
        (_common_entries(), "[Common](#common-flags)"),
        (idle, "Without effect"),
    ):
        if names := [re.findall(r"`(?:-\w, )?([^ `]+)", entry)[0] for entry in entries if entry in explained]:
            lines.append(f"- {link}: {_listed(names)}")
    if lines:
        yield "\n".join(lines)
    if examples and dedent(examples) != usage:
        yield f"Examples:\n\n```sh\n{dedent(examples)}\n```"


@cache
def _common_entries() -> tuple[str, ...]:
    return tuple(_entries("\n".join(option_lines("Flags", GLOBAL))))


def _entries(text: str) -> list[str]:
    """Return the words and flags in a help as the items of a list."""
    entries = re.findall(r"^  (\S.*)((?:\n {6}.*)*)", text, re.MULTILINE)
    return [f"- `{name}`: {_as_text(' '.join(meaning.split()))}".rstrip(": ") for name, meaning in entries]


def _as_text(text: str) -> str:
    """Escape the characters that Markdown would interpret, except in code. An underscore within a word is plain."""
    escapes = {"<": "&lt;", "*": r"\*", "[": r"\[", "_": r"\_"}
    return re.sub(r"`[^`]*`|[<*\[]|\b_", lambda found: escapes.get(found[0], found[0]), text)


def _listed(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def _page(blocks: Iterable[str]) -> str:
    return "\n\n".join(blocks) + "\n"
