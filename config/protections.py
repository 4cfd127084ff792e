"""Finds keys, flags and variables that ask for a protection or a data directory, but have no effect.

They are misspelt, misplaced, repeated, or stand beside a file. All are found in one way: each *request* names a setting
by its likeness, and is compared with the resulting configuration.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.config.config_warnings import nearest
from actcd.config.errors import Fault
from actcd.config.schema import CERTIFICATES, DECLARED, ROOT_PASSWORD_FILE
from actcd.config.tls import clients_side, peers_side

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from actcd.config.schema import Config
    from actcd.config.tls import TlsSettings

DATA_DIR: Final = "data-dir"
PASSWORD_MIN: Final = "auth-password-characters-min"  # noqa: S105 - the name of a setting

_KEYS: Final = {
    **{key: key for key in (DATA_DIR, CERTIFICATES, ROOT_PASSWORD_FILE, PASSWORD_MIN, "host-whitelist")},
    **dict.fromkeys(("client-cert-auth", "cert-auth", "client-auth"), "client-cert-auth"),
    **dict.fromkeys(("trusted-ca-file", "ca-file"), "trusted-ca-file"),
    **{f"{start}crl-file": "crl-file" for start in ("", "client-")},
    **{start + key: key for start in ("", "cert-", "client-cert-") for key in ("allowed-cn", "allowed-hostname")},
    **dict.fromkeys(("cert-file", "client-cert-file", "client-cert"), ""),
}
"""The key in the file for each spelling, without `peer-`. The last ones only resemble a protection."""
_LIKENESS_MIN: Final = 0.85
_VARIABLES: Final = {
    each.setting.name: each.setting.variable
    for each in DECLARED
    if each.setting.flag and _KEYS.get(each.setting.name.removeprefix("peer-"))
}
"""The variable of each flag that is a protection or the data directory."""
_OFF: Final = frozenset(("", "~", "null", "0", "f", "false", "n", "no", "off", "*"))


class Request(NamedTuple):
    """A key, flag or variable as the user wrote it, whether or not it counts."""

    key: str
    """With dots between the levels of a file."""
    value: str
    """With commas between the items of a list."""
    line: int = 0
    """0 outside the file."""

    @property
    def words(self) -> str:
        return self.key.removeprefix("--").removeprefix("ETCD_").lower().replace("_", "-")

    @property
    def name(self) -> str:
        """Its words. Outside the file, the flag that they are or misspell; empty if that is none of _VARIABLES.

        Other programs have similar variables, such as ETCD_CLIENT_CERT_PATH, so only one slip of the finger counts.
        """
        if self.line:
            return self.words
        typed = self.words.replace("crt", "cert").replace("-", "")  # crt is no slip for crl
        return next((name for name in _VARIABLES if _within_one_slip(typed, name.replace("-", ""))), "")

    @property
    def meant(self) -> str:
        """The last part of the key that it asks for; empty if that is no protection, or is turned off."""
        if {part.strip() for part in self.value.lower().split(",")} <= _OFF:
            return ""
        spelling = nearest(self.name.rpartition(".")[2].removeprefix("peer-"), _KEYS, _LIKENESS_MIN)
        return "" if spelling is None else _KEYS[spelling]


def _within_one_slip(typed: str, name: str) -> bool:
    """Whether the texts are equal, except for one missing, added or wrong letter, or two swapped neighbours."""
    while typed and typed[0] == name[:1]:
        typed, name = typed[1:], name[1:]
    return typed[1:] in {name, name[1:]} or typed in {name[1:], name[:2][::-1] + name[2:]}


def lost_protections(config: Config, requests: Iterable[Request], path: str) -> Iterator[Fault]:
    """Yield a fault for each request whose protection *config* lacks. *path* is the file, if there is one."""
    for request in requests:
        for key, result in _lacking(config, request):
            advice = f"write {key} in {path}, once" if path else f"spell it {_VARIABLES[request.name]}"
            rule = f"{request.key} is ignored, so {result}: {advice}, or remove it"
            yield Fault(request.key, None, rule, line=request.line)


def lost_root_password(keys: Iterable[str], likeness_min: float) -> Iterator[Fault]:
    """Yield a fault for each of the unknown *keys* or variables that was meant to turn authentication on."""
    for key in keys:
        if nearest(Request(key, "").words.rpartition(".")[2], [ROOT_PASSWORD_FILE], likeness_min):
            meant = "ETCD_INITIAL_ROOT_PASSWORD_FILE" if key.isupper() else f"{ROOT_PASSWORD_FILE}, without indentation"
            yield Fault(key, None, f"{key} is no setting, so authentication would stay off; did you mean {meant}?")


def _lacking(config: Config, request: Request) -> Iterator[tuple[str, str]]:
    """Yield the key that *request* needs and *config* lacks, with the result."""
    key, own = request.meant, config.own
    if key == ROOT_PASSWORD_FILE and not own.initial_root_password_file:
        yield key, "authentication would stay off"
    elif key == CERTIFICATES and not config.security.certificates:
        yield f"{key} without indentation", "it would turn on neither TLS nor authentication"
    elif key == PASSWORD_MIN and not own.auth_password_characters_min:
        yield key, "passwords of any length would be accepted"
    elif key == "host-whitelist" and set(config.security.host_whitelist) <= {"*"}:
        yield key, "requests for any host name would be answered"
    elif "peer" in request.name:
        yield from _lacking_on(peers_side(config), key, "peer")
    else:
        yield from _lacking_on(clients_side(config), key, "client")
        # A key that has lost its indentation may have belonged to either section.
        if request.line and "." not in request.key and peers_side(config).has_certificate:
            yield from _lacking_on(peers_side(config), key, "peer")


def _lacking_on(side: TlsSettings, key: str, name: str) -> Iterator[tuple[str, str]]:
    if not side.protections.get(key, True):
        yield f"{key} below {name}-transport-security", f"it would check no {name}"
