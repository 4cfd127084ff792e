"""Reads flags and environment variables as texts by name, with the rules of Go's flag package.

The texts are converted elsewhere.  All faults are collected, while Go stops at the first.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.config.arguments import Word, split_arguments
from actcd.config.config_warnings import ConfigWarning, nearest
from actcd.config.deprecated import RETIRED_FLAGS
from actcd.config.errors import EXIT_SYNTAX, BadValue, Fault
from actcd.config.protections import lost_root_password
from actcd.config.schema import BY_NAME, ROOT_PASSWORD_FILE
from actcd.config.value_types import SWITCH
from actcd.inputs.pasted import mistyped_flag

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

HELP_FLAGS = frozenset({"h", "help"})
VERSION_FLAG = "version"
CONFIG_FILE_FLAG = "config-file"
_SWITCHES = frozenset(
    [VERSION_FLAG]
    + [name for name, declared in BY_NAME.items() if declared.setting.kind.is_switch]
    + [name for name, retired in RETIRED_FLAGS.items() if retired.is_switch]
)
FLAG_NAMES = frozenset(
    [VERSION_FLAG, CONFIG_FILE_FLAG, *RETIRED_FLAGS]
    + [name for name, declared in BY_NAME.items() if declared.setting.flag]
)
_SHADOWED = (
    "conflicting environment variable is shadowed by corresponding command-line flag "
    "(either unset environment variable or disable flag))"  # sic: etcd closes it twice
)
_NOT_SETTINGS = frozenset({"ETCD_UNSUPPORTED_ARCH"})


class FlagValues(NamedTuple):
    """The values of flags or variables; for a repeated flag, the last one."""

    by_name: Mapping[str, str]
    faults: tuple[Fault, ...] = ()
    notes: tuple[ConfigWarning, ...] = ()
    help_wanted: bool = False


def variable_of(name: str) -> str:
    """Return the environment variable of the flag *name*."""
    return "ETCD_" + name.upper().replace("-", "_")


_NAME_BY_VARIABLE = {variable_of(name): name for name in FLAG_NAMES}


def is_switch(name: str) -> bool | None:
    """Return whether the flag *name* needs no value; None if a member has no such flag."""
    return name in _SWITCHES if name in FLAG_NAMES else None


def read_flags(arguments: Sequence[str]) -> FlagValues:
    """Read a command line (without the program's name)."""
    by_name: dict[str, str] = {}
    faults: list[Fault] = []
    for given in split_arguments(arguments, is_switch):
        if isinstance(given, Word):
            faults.append(_word_fault(given.text))
            break
        argument, name, text = given
        if not name or name.startswith("-"):
            faults.append(Fault(argument, None, f"bad flag syntax: {argument}", EXIT_SYNTAX))
        elif name not in FLAG_NAMES:
            if name in HELP_FLAGS and not faults:
                return FlagValues(by_name, help_wanted=True)
            faults.append(Fault(f"--{name}", None, f"flag provided but not defined: -{name}{_hint(name)}", EXIT_SYNTAX))
        elif text is None:
            faults.append(Fault(f"--{name}", None, f"flag needs an argument: -{name}", EXIT_SYNTAX))
        else:
            by_name[name] = text
            if name == VERSION_FLAG:
                faults.extend(_version_faults(text))
    return FlagValues(by_name, tuple(faults))


def read_variables(environ: Mapping[str, str], flags: Mapping[str, str]) -> FlagValues:
    """Read the ``ETCD_*`` variables.  A variable whose flag is also set is a fault; an empty one counts as unset."""
    by_name: dict[str, str] = {}
    faults: list[Fault] = []
    notes: list[ConfigWarning] = []
    for variable in sorted(name for name in environ if name.startswith("ETCD_")):
        name = _NAME_BY_VARIABLE.get(variable)
        if name == VERSION_FLAG:
            notes.append(ConfigWarning("warning", "cannot set special environment variable", {"key": variable}))
        elif name is None:
            if variable not in _NOT_SETTINGS:
                notes.append(_unrecognized(variable))
        elif name in flags:
            faults.append(Fault(variable, None, _SHADOWED))
        elif environ[variable]:
            by_name[name] = environ[variable]
    if ROOT_PASSWORD_FILE not in {*by_name, *flags}:
        unknown = (name for name in environ if name.startswith("ETCD_") and name not in _NAME_BY_VARIABLE)
        faults += lost_root_password(unknown, 0.85)  # not ETCD_ROOT_PASSWORD_FILE, which Bitnami's scripts read
    return FlagValues(by_name, tuple(faults), tuple(notes))


def _word_fault(word: str) -> Fault:
    if flag := mistyped_flag(word):
        word = word.partition("=")[0]  # its value may be a password
    hint = f": it has a long dash or an invisible character; type {flag} again" if flag else ""
    return Fault(word, None, f'"{word}" is not a valid flag{hint}')


def _version_faults(value: str) -> Iterator[Fault]:
    try:
        SWITCH.from_text(value)
    except BadValue as error:
        rule = f'invalid boolean value "{value}" for -{VERSION_FLAG}: {error}'
        yield Fault(f"--{VERSION_FLAG}", value, rule, EXIT_SYNTAX)


def _hint(name: str) -> str:
    near = nearest(name, FLAG_NAMES, 0.7)
    return f" (did you mean --{near}?)" if near else ""


def _unrecognized(variable: str) -> ConfigWarning:
    near = nearest(variable, _NAME_BY_VARIABLE, 0.8)
    fields = {"environment_variable": variable} | ({"nearest": near} if near else {})
    return ConfigWarning("warning", "unrecognized environment variable", fields)
