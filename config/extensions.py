"""Parses the setting `extensions`: actors and their options.  The actors' classes are imported elsewhere."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from actcd.config.durations import format_duration, parse_duration_s
from actcd.config.errors import BadValue

if TYPE_CHECKING:
    from collections.abc import Mapping

_ACTOR = re.compile(r"[A-Za-z_][\w.]*:[A-Za-z_]\w*")

ENTRY_KEYS = ("actor", "options", "guard", "require-login", "per-member")
GUARD_TIMEOUT_S_MAX = 60


class GuardPolicy(NamedTuple):
    """The key `guard` of an entry."""

    timeout_s: float = 2.0
    allows_on_failure: bool = False
    report_only: bool = False


class ExtensionEntry(NamedTuple):
    """The actor of an extension, and its options as written in the file."""

    actor: str
    """``package.module:Class``."""
    options: Mapping[str, object] = {}
    requires_login: bool = False
    """Whether all its routes refuse anonymous clients while authentication is on."""
    guard: GuardPolicy = GuardPolicy()
    folder: str = ""
    """The folder of the configuration file. A module that is not installed is looked for there."""
    working_dir: str = ""
    """The folder in which the relative paths of built-in extensions are resolved."""
    is_per_member: bool = False
    """Whether other members may lack it or have another one, so that it is not compared."""


def read_extensions(value: object) -> tuple[ExtensionEntry, ...]:
    """Return the entries in *value*, which is parsed YAML; raise BadValue with all faults."""
    if not isinstance(value, list):
        raise BadValue("expected a list of {actor, options}")
    entries: list[ExtensionEntry] = []
    faults: list[str] = []
    for number, each in enumerate(value, 1):
        try:
            entries.append(_entry(each))
        except BadValue as fault:
            faults.append(f"entry {number}: {fault}")
    if faults:
        raise BadValue("; ".join(faults))
    return tuple(entries)


def _entry(each: object) -> ExtensionEntry:
    if not isinstance(each, dict):
        raise BadValue(f"expected an object with actor and options, found {each!r}")
    _check_keys(each, *ENTRY_KEYS)
    actor = each.get("actor")
    if not isinstance(actor, str) or not _ACTOR.fullmatch(actor):
        raise BadValue(f"actor must look like package.module:Class, not {actor!r}")
    policy = _policy(_section(each, "guard"))
    options, requires_login = _section(each, "options"), _switch(each, "require-login")
    return ExtensionEntry(actor, options, requires_login, policy, is_per_member=_switch(each, "per-member"))


def _policy(given: Mapping[str, object]) -> GuardPolicy:
    _check_keys(given, "timeout", "on-failure", "report-only")
    timeout = given.get("timeout", format_duration(GuardPolicy().timeout_s))
    if not isinstance(timeout, str) or not 0 < (timeout_s := parse_duration_s(timeout)) <= GUARD_TIMEOUT_S_MAX:
        raise BadValue(f"timeout must be a duration such as 500ms, up to {GUARD_TIMEOUT_S_MAX}s, not {timeout!r}")
    on_failure = given.get("on-failure", "refuse")
    if on_failure not in ("refuse", "allow"):
        raise BadValue(f"on-failure must be refuse or allow, not {on_failure!r}")
    return GuardPolicy(timeout_s, on_failure == "allow", _switch(given, "report-only"))


def _check_keys(given: Mapping[str, object], *known: str) -> None:
    if unknown := sorted(str(key) for key in given.keys() - known):
        raise BadValue(f"unknown key {unknown[0]}: there are {', '.join(known[:-1])} and {known[-1]}")


def _section(given: Mapping[str, object], key: str) -> dict[str, object]:
    section = given.get(key)
    if not isinstance(section, dict | None):
        raise BadValue(f"{key} must hold keys and values, not {section!r}")
    return {str(name): value for name, value in (section or {}).items()}


def _switch(given: Mapping[str, object], key: str) -> bool:
    value = given.get(key, False)
    if not isinstance(value, bool):
        raise BadValue(f"{key} must be true or false, not {value!r}")
    return value


def write_extensions(entries: tuple[ExtensionEntry, ...]) -> list[dict[str, object]]:
    return [_written(entry) for entry in entries]


def _written(entry: ExtensionEntry) -> dict[str, object]:
    written: dict[str, object] = {"actor": entry.actor, "options": dict(entry.options)}
    if entry.requires_login:
        written["require-login"] = True
    if entry.is_per_member:
        written["per-member"] = True
    if entry.guard != GuardPolicy():
        written["guard"] = {
            "timeout": format_duration(entry.guard.timeout_s),
            "on-failure": "allow" if entry.guard.allows_on_failure else "refuse",
            "report-only": entry.guard.report_only,
        }
    return written
