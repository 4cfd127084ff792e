"""The variables of Bitnami's image, which count only in ours.

One that concerns access or data is honoured or refused.  The others get the warning of any unknown variable.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.config.config_warnings import nearest
from actcd.config.errors import ConfigError, Fault
from actcd.config.flags import FLAG_NAMES, variable_of
from actcd.inputs.files import as_text
from actcd.inputs.paths import read_path

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

PASSWORD: Final = "ETCD_ROOT_PASSWORD"  # noqa: S105 - the name of a variable
PASSWORD_IN_VARIABLE: Final = f"${PASSWORD}"
"""Takes the place of the password's file in the configuration."""
NO_PASSWORD: Final = "(none)"  # noqa: S105
"""Takes that place if a password is needed and missing. The member then serves only if authentication is on."""
CONFIG_FILE: Final = "/opt/bitnami/etcd/conf/etcd.yaml"

_PASSWORD_FILE: Final = f"{PASSWORD}_FILE"
_ALLOW_NONE: Final = "ALLOW_NONE_AUTHENTICATION"
ADVICE: Final = f"put one into {PASSWORD}, or set {_ALLOW_NONE}=yes"
_UNSUPPORTED: Final = {
    "ETCD_START_FROM_SNAPSHOT": "run `etcdutl snapshot restore FILE --data-dir /bitnami/etcd/data` once instead",
    "ETCD_DISASTER_RECOVERY": "an archive with restore-on-start takes its place (docs/archive.md)",
    "ETCD_ON_K8S": "it needs the scripts of Bitnami's chart; use actcd's chart (docs/cluster.md)",
}
_SETTINGS: Final = frozenset(map(variable_of, FLAG_NAMES))


def is_yes(text: str) -> bool:
    """Return whether a switch is on.  Quotes are ignored, because a list in a Compose file passes them on."""
    return _word(text) in {"yes", "true", "1"}


def _word(text: str) -> str:
    return text.strip().strip("\"'").lower()


def password_source(environ: Mapping[str, str]) -> str:
    """Return the value of initial-root-password-file that the variables ask for; empty without one."""
    return environ.get(_PASSWORD_FILE) or (PASSWORD_IN_VARIABLE if environ.get(PASSWORD) else "")


def with_files_read(environ: Mapping[str, str], read_bytes: Callable[[str], bytes]) -> dict[str, str]:
    """Replace each NAME_FILE by NAME with the file's text, except for the password.  Raises ConfigError."""
    found = dict(environ)
    for name in sorted({*_SETTINGS, *_UNSUPPORTED, _ALLOW_NONE}):
        if (variable := f"{name}_FILE") not in _SETTINGS and (path := found.pop(variable, "")):
            try:
                found[name] = as_text(read_bytes(read_path(path, is_written=False))).strip()
            except OSError as error:
                reason = f"{variable} cannot be read: {path}: {error.strerror}"
                raise ConfigError((Fault(variable, None, reason),)) from error
    return found


def etcd_variables(environ: Mapping[str, str], config_file: str) -> dict[str, str]:
    """Return *environ* with etcd's variables in the place of Bitnami's.  Raises ConfigError."""
    found = {name: text for name, text in environ.items() if name not in {PASSWORD, _PASSWORD_FILE}}
    faults = [
        Fault(name, None, f"{name} is not supported: {advice}")
        for name, advice in _UNSUPPORTED.items()
        if _word(found.pop(name, "")) not in {"", "no", "false", "0"}
    ]
    for name in [name for name, text in found.items() if name.startswith("ETCD_CFG_") and text]:
        plain = name.replace("CFG_", "", 1)
        if config_file:
            faults.append(Fault(name, None, f"{name} is not supported beside a file: put it into {config_file}"))
        elif plain not in _SETTINGS:
            faults.append(Fault(name, None, f"{name} is not supported: `actcd help flags` lists the settings"))
        found[plain] = found.pop(name)
    if faults:
        raise ConfigError(tuple(faults))
    return found


def allows_none(environ: Mapping[str, str]) -> bool:
    """Return whether the variables allow a member without authentication."""
    return is_yes(environ.get(_ALLOW_NONE, ""))


def faults_without_password(environ: Mapping[str, str], *, has_default_address: bool) -> Iterator[Fault]:
    """Yield the faults of a member without a password: the variables that ask for one, or else the image's address."""
    for name, text in environ.items():
        if text.strip() and (meant := name.strip("\ufeff \t\"'")) in {PASSWORD, _PASSWORD_FILE}:
            rule = f"{meant} is written as {name!a}, so anybody could write: remove the characters around the name"
            yield Fault(meant, None, rule)
            return
    if allows_none(environ):
        return
    asking = [name for name in environ if name == _ALLOW_NONE or _resembles_password(name)]
    advice = f"root has no password, so anybody could write: {ADVICE}"
    for name in asking:
        yield Fault(name, None, f"{name} is set, but {advice}")
    if has_default_address and not asking:
        yield Fault(PASSWORD, None, f"the image listens on all addresses, but {advice}")


def _resembles_password(name: str) -> bool:
    is_for_etcd = name.upper().startswith("ETCD")  # services often share one file of variables
    return is_for_etcd and bool(nearest(name.upper(), [PASSWORD, _PASSWORD_FILE], 0.85))
