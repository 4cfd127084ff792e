"""The text of docs/compatibility.md: the whole interface of etcd 3.7, and its state in actcd.

etcd's interface is listed in tools/etcd_3_7.json.  actcd's comes from the routes, settings, feature gates and metrics
that the server itself uses.
"""

from __future__ import annotations

import json
import textwrap
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from actcd.cli.client.options import GLOBAL, from_variables
from actcd.cli.client.program import commands
from actcd.cli.client.watch import END_VARIABLE, KEY_VARIABLE
from actcd.cli.tools.programs import TOOLS
from actcd.client.variables import variable_of
from actcd.config.deprecated import RETIRED_FLAGS
from actcd.config.feature_gates import GATES
from actcd.config.flags import FLAG_NAMES
from actcd.config.schema import BY_NAME
from actcd.core.version import SERVER_VERSION
from actcd.daemon.process.metrics import STAYING_EMPTY, STAYING_ZERO, STAYING_ZERO_BY_ACTION
from actcd.services.gateway.handler import PATHS
from actcd.services.http.metric_families import FAMILIES
from actcd.services.routes import client_routes
from tests.support.fake_node import FakeNode

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from actcd.cli.command import Command
    from actcd.cli.option import Option

ROOT = Path(__file__).resolve().parent.parent
PAGE = ROOT / "docs" / "compatibility.md"
ETCD = ROOT / "tools" / "etcd_3_7.json"

WORKS, NOT_YET, WITHOUT_EFFECT, ETCDCTL = (
    "works",
    "not yet",
    "accepted, without effect",
    "refused; use etcd's `etcdctl`",
)
ALWAYS, IN_PROXY = "always", "works in the gRPC proxy; 0 in a member, as in etcd"
_TRACES = "works with `--log-level debug`; actcd's own tables"
_PAGES = {
    "/debug/vars": "works; `memstats` has Python's figures",
    "/debug/pprof/": "works with `--enable-pprof`; Python's stacks and profiles as text, not in pprof's format",
    "/debug/requests": _TRACES,
    "/debug/events": _TRACES,
}
_METRICS = {
    "etcd_debugging_mvcc_pending_events_total": f"{ALWAYS} 0; see `etcd_debugging_mvcc_slow_watcher_total`",
}
"""Pages and metrics that differ from etcd's, or need a setting."""
_PROGRAMS = {
    "etcd": "",
    "etcd gateway start": "gateway",
    "etcd grpc-proxy start": "grpc-proxy",
    "etcdutl snapshot status": "snapshot",
    "etcdutl snapshot restore": "snapshot",
    "etcdutl hashkv": "hashkv",
    "etcdutl defrag": "defrag",
    "etcdutl migrate": "migrate",
    "etcdutl completion": "completion",
    "etcd-dump-logs": "dump-log",
    "etcd-dump-db": "dump-db",
}
"""Our command for each of etcd's programs."""

_COMMANDS = {
    "completion": "`actcd completion`, which completes the name `actcd`; PowerShell is refused",
    "options": "only under the name `etcdctl`",
    "version": WORKS,
}
"""Commands of etcdctl and etcdutl that cli/image/programs.py handles."""
_FLAGS = {
    "auth-jwt-token": "works; overrides `--user`, as in etcdctl",
    "discovery-srv": "works; without a usable record the command fails, where etcdctl may use `--endpoints`",
    "endpoints": "works; `--discovery-srv` overrides it, except for `endpoint` and `defrag` without `--cluster`",
    "max-recv-bytes": "works; it does not limit snapshots and administration",
    "max-request-bytes": "works; by default only the member limits a request",
}
_SYNTAX = """
## Command lines of etcdctl and etcdutl

actcd acts as these programs if it is started by a link with their name, as in the image. Their commands also
work after `actcd`.

- Flags can stand before, between and after the words of a command: `etcdctl -wtable endpoint --cluster status`.
  A repeated `--endpoints` adds to the list.
- A command can be abbreviated, as in `etcdctl endp stat`. After `actcd`, the first word must be complete.
- A flag overrides its variable, where etcdctl fails. Surplus words and negative numbers are refused.
- On a terminal, `actcd` prints the control characters of keys and values as escapes. A pipe gets the exact bytes.
- After `actcd`, a command refuses an empty key in `del` or a permission, where `--all-keys` names all keys. It also
  refuses an empty new password, `del A B` without `--range`, and input after the third part of `txn`.
  A grant replaces the role's permission for its range even where etcd would add a second one.
- Commands that need no member, such as `version` and `snapshot restore`, accept the global flags and their variables,
  and ignore those that they do not need, as in etcdctl 3.5. The commands `actcd cluster` refuse `--endpoints` and
  `--discovery-srv`: the configuration file selects their cluster.
- The flags of etcdctl 3.4 to 3.6 work, too, except those of 3.4's `migrate`, which converts keys of the v2 API.

## What etcd gets from Go

As in etcd, TCP connections are probed after 15 s of silence, SIGQUIT prints the stacks of all threads, signals such as
SIGUSR1 are ignored, and metrics have Go's spelling of numbers. `pidof etcd` finds a member that was started by a link
with that name. These differences remain:

| subject | actcd | reason |
| --- | --- | --- |
| authorities named in the request for a client's certificate | none above 30 kB of names, or \
on a Python that hides OpenSSL's functions, as uv's builds may. A client with several certificates must then be told \
which to use | Python's `ssl` has no setting for it; Java rejects longer lists |
| responses to requests with gzip | uncompressed below 256 bytes, in streams below 16 KiB, \
and with `engine: grpcio` | small ones would grow, and events would be compressed for each watcher; \
grpcio would compress on the event loop |
| `content-type` of gRPC responses | `application/grpc`, also if the request has added `+proto` | gRPC defines both as \
protobuf, and a fixed header is faster |
| HTTP/2 without TLS that is not gRPC | served like HTTP/1.1, instead of 415 | pages and JSON work with both protocols |
| TCP keep-alive to buckets and to collectors of traces | left to their libraries | each request has a timeout |
| TLS session resumption | none | a resumed session would bypass changed authorities and revocation lists |
| TLS 1.2 with CBC | suites with SHA-256 instead of SHA-1, unless `cipher-suites` names others | Python's defaults |
| protocols in ALPN | a client that offers only unknown ones is served | Python's `ssl` cannot reject it |
| `go_*` metrics | none; see [migrating](migrating.md) | there is no Go runtime |
| `/metrics` | only the text format; `gzip;q=0` counts as gzip | Prometheus needs no more |
| JSON | other spaces, escapes and texts of parse errors; errors also have the field `error` | another parser; \
clients of etcd 3.5 read that field |
| a quoted number with further text in JSON, such as `"5 x"` | refused | etcd drops the rest |
| the cookie `token` of a WebSocket | ignored beside another token, and for origins that only `cors: '*'` allows | any \
site could act as the browser's user |
| an unknown route below `/v3/` | 404 with plain text, not JSON | as in etcd 3.5, on which most clients of the gateway \
were built |
| unclean paths on the peer port | not redirected | members send none |
| the end by SIGQUIT | by that signal, not with the code 2 | it must work while a thread keeps the GIL |
| LevelDB's files | mode 0644 in a private folder, and no `O_CLOEXEC` | LevelDB opens them |
"""

Row = tuple[str, str]


def rpc_rows(names: Iterable[str]) -> list[Row]:
    """Return each RPC, and whether a client listener serves it."""
    routes = client_routes(FakeNode())
    served = {*routes.unary, *routes.streams}
    return [(name, WORKS if f"/{name}" in served else NOT_YET) for name in names]


def route_rows(paths: Iterable[str]) -> list[Row]:
    """Return each route of the JSON gateway, and whether its RPC is served."""
    routes = client_routes(FakeNode())
    served = {*routes.unary, *routes.streams}
    ours = {path for service, paths in PATHS.items() for path, name in paths.items() if f"/{service}/{name}" in served}
    return [(f"/v3/{path}", WORKS if path in ours else NOT_YET) for path in paths]


def page_rows(paths: Iterable[str]) -> list[Row]:
    """Return each page.  tests/e2e/api/test_compatibility.py requests all of them from a member."""
    return [(path, _PAGES.get(path, WORKS)) for path in paths]


def flag_rows(names: Iterable[str]) -> list[Row]:
    """Return each flag, and whether it works, has no effect or is missing."""

    def state(name: str) -> str:
        if name in BY_NAME:
            note = BY_NAME[name].setting.note or ""
            return WITHOUT_EFFECT if "no effect" in note or "ignoring user input" in note else WORKS
        if name in RETIRED_FLAGS:
            return WITHOUT_EFFECT
        return WORKS if name in FLAG_NAMES else NOT_YET

    return [(f"--{name}", state(name)) for name in names]


def gate_rows(names: Iterable[str]) -> list[Row]:
    """Return each feature gate, whether it has an effect, and its default."""
    ours = {gate.name: gate for gate in GATES}

    def state(name: str) -> str:
        if name not in ours:
            return NOT_YET
        default = "on" if ours[name].default else "off"
        return f"{WORKS if ours[name].has_effect else WITHOUT_EFFECT}, {default} by default"

    return [(name, state(name)) for name in names]


def metric_rows(names: Iterable[str]) -> list[Row]:
    """Return each metric.  tests/e2e/api/test_compatibility.py observes that those which work get values."""

    def state(name: str) -> str:
        if name in STAYING_EMPTY:
            return f"{ALWAYS} empty: actcd has no such step, or does not time it"
        if name in STAYING_ZERO or name in STAYING_ZERO_BY_ACTION:
            return IN_PROXY if "grpc_proxy" in name else f"{ALWAYS} 0: actcd has no v2 store"
        return _METRICS.get(name, WORKS) if name in FAMILIES or name.startswith("process_") else NOT_YET

    return [(name, state(name)) for name in names]


def program_rows(names: Iterable[str]) -> list[Row]:
    """Return each program of etcd, and our command for it."""

    def state(name: str) -> str:
        word = _PROGRAMS[name]
        assert not word or word in TOOLS or word in {"gateway", "grpc-proxy"}, word
        return f"`actcd {word}`".replace(" `", "`") if word else "`actcd`"

    return [(name, state(name)) for name in names]


def _declared(name: str, top: Mapping[str, Command]) -> Command | None:
    word, _, below = name.partition(" ")
    return top[word].command(below) if word in top and below else top.get(word)


def _client_commands() -> dict[str, Command]:
    return commands() | {name: TOOLS[name] for name in ("snapshot", "completion")}


def command_rows(names: Iterable[str]) -> list[Row]:
    """Return each command of etcdctl, and whether actcd has one of the same name."""
    top = _client_commands()
    return [(name, _COMMANDS.get(name) or (WORKS if _declared(name, top) else ETCDCTL)) for name in names]


def _flag_state(flag: str, options: Iterable[Option[Any]]) -> str:
    option = next((each for each in options if each.name == flag), None)
    return NOT_YET if option is None else _FLAGS.get(flag, WORKS) if option.has_effect else WITHOUT_EFFECT


def global_flag_rows(flags: Iterable[str]) -> list[Row]:
    """Return each flag of all of etcdctl's commands with its variable, and then the other variables."""
    rows = [(f"--{flag}`, `{variable_of(flag)}", _flag_state(flag, GLOBAL)) for flag in flags]
    cluster = variable_of("cluster")
    rows.append((cluster, f"{WORKS} for `endpoint`" if from_variables({cluster: "true"}, "endpoint") else NOT_YET))
    return rows + [(name, f"{WORKS} for `watch`") for name in (KEY_VARIABLE, END_VARIABLE)]


def command_flag_rows(top: Mapping[str, Command], flags_of: Mapping[str, Iterable[str]]) -> list[Row]:
    """Return each flag of each command of a program of etcd.  *top* has our commands for that program."""

    def state(name: str, flag: str) -> str:
        if name in _COMMANDS:
            return WITHOUT_EFFECT
        command = _declared(name, top)
        return ETCDCTL if command is None else _flag_state(flag, command.all_options)

    return [(f"{name} --{flag}", state(name, flag)) for name, flags in flags_of.items() for flag in flags]


SECTIONS: tuple[tuple[str, str, str, Callable[[Any], list[Row]]], ...] = (
    ("programs", "Programs", "of etcd", program_rows),
    ("etcdctl", "Client commands", "of etcdctl", command_rows),
    ("global flags", "Global flags and variables of etcdctl", "flag, variable", global_flag_rows),
    ("etcdctl", "Flags of etcdctl's commands", "flag", partial(command_flag_rows, _client_commands())),
    ("etcdutl", "Flags of etcdutl's commands", "flag", partial(command_flag_rows, TOOLS)),
    ("rpcs", "RPCs", "gRPC method", rpc_rows),
    ("routes", "JSON gateway", "route", route_rows),
    ("pages", "Pages", "of client, metrics and peer listeners", page_rows),
    ("flags", "Flags", "with their variables and file keys", flag_rows),
    ("gates", "Feature gates", "gate", gate_rows),
    ("metrics", "Metrics", "family", metric_rows),
)


_LISTED_AT = {
    "Client commands": "see [Commands](reference/commands.md)",
    "Global flags and variables of etcdctl": "see the [common flags](reference/commands.md#common-flags)",
    "Flags of etcdctl's commands": "see [Commands](reference/commands.md)",
    "Flags of etcdutl's commands": "see [Commands](reference/commands.md)",
}
"""Sections whose working names another page lists."""


def _listed(names: Iterable[str]) -> str:
    """Return *names* as code. The flags of one command follow its name together."""
    flags_of: dict[str, str] = {}
    for name in names:
        command, dashes, flag = name.partition(" --")
        flags_of[command] = flags_of.get(command, "") + dashes + flag
    return ", ".join(f"`{command}{flags}`" for command, flags in flags_of.items())


def section(title: str, what: str, rows: Iterable[Row]) -> str:
    """Return a table with a row for each kind of difference, and then the names that simply work."""
    names_by_state: dict[str, list[str]] = {}
    for name, state in rows:
        names_by_state.setdefault(state, []).append(name)
    working = names_by_state.pop(WORKS, [])
    text = f"\n## {title}\n"
    if names_by_state:
        text += f"\n| {what} | state |\n| --- | --- |\n"
        text += "".join(f"| {_listed(names)} | {state} |\n" for state, names in names_by_state.items())
    if working:
        sentence = f"{'The others' if names_by_state else 'All'} work: {_LISTED_AT.get(title) or _listed(working)}."
        text += f"\n{textwrap.fill(sentence, 160, break_long_words=False, break_on_hyphens=False)}\n"
    return text


def page() -> str:
    etcd: dict[str, Any] = json.loads(ETCD.read_text())
    tables = [(title, what, rows(etcd[key])) for key, title, what, rows in SECTIONS]
    missing_rpcs = [name for name, state in rpc_rows(etcd["rpcs"]) if state == NOT_YET]
    parts = [
        "# Compatibility with etcd 3.7\n\nThis page compares actcd with the whole interface of ",
        f"{etcd['source']}.\n\n",
        f"actcd reports the version {SERVER_VERSION} to clients, which enable features by it. ",
        f"Of that release's RPCs, {', '.join(f'`{name}`' for name in missing_rpcs)} are missing.\n\n"
        if missing_rpcs
        else "All RPCs of that release work.\n\n",
        "A range with `keys_only` has the keys' leases, as up to etcd 3.6; 3.7 omits them.\n",
        "Some [defaults and behaviours](operating.md#differences-from-etcd) differ, too.\n\n",
        "| | in etcd | work in actcd | present, without effect | missing |\n| --- | --- | --- | --- | --- |\n",
    ]
    for title, _, rows in tables:
        missing_count = sum(state.startswith((NOT_YET, ETCDCTL)) for _, state in rows)
        idle_count = sum(state.startswith((WITHOUT_EFFECT, ALWAYS)) for _, state in rows)
        working_count = len(rows) - missing_count - idle_count
        parts.append(f"| {title} | {len(rows)} | {working_count} | {idle_count} | {missing_count} |\n")
    parts.append(_SYNTAX)
    parts.extend(section(*table) for table in tables)
    return "".join(parts)
