"""The setting `certificates`: the places of the files in the folder of `actcd cert`, and the settings that it implies.

seats.py derives the URLs, and actors/initial_root.py turns authentication on.
"""

from __future__ import annotations

import ipaddress
from contextlib import suppress
from pathlib import PurePath
from typing import TYPE_CHECKING, Any, Final

from actcd.config.errors import Fault
from actcd.config.schema import BY_NAME, CERTIFICATES
from actcd.config.urls import parse_url
from actcd.inputs.paths import exists

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

CA_FILE: Final = "ca.pem"
MEMBERS_NAME: Final = "actcd-peer"
"""The common name of members. The chart uses the same."""

_URLS: Final = ("listen-client-urls", "listen-client-http-urls", "advertise-client-urls", "listen-peer-urls")


def certified_host(host: str) -> str:
    """Return a host name or an address in the form that it has in a certificate."""
    with suppress(ValueError):
        address = ipaddress.ip_address(host.strip("[]").partition("%")[0])
        return str(getattr(address, "ipv4_mapped", None) or address)
    return host.lower().removesuffix(".")


def machine_stem(host: str) -> str:
    """Return the path of a machine's certificate and key within the folder, without .pem and .key."""
    return f"{certified_host(host).replace(':', '_')}/member"


def secured(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings in *values*, and those that follow from the folder and this member's seat.

    Without a seat, as in a command, any machine's certificate in the folder serves.
    """
    folder, seats = values[CERTIFICATES], values["members"]
    own = [seat for seat in seats if seat.name == values["name"]] or seats
    stems = [str(PurePath(folder, machine_stem(parse_url(seat.url).host))) for seat in own]
    stem = next((each for each in stems if exists(f"{each}.key")), stems[0])
    pair = {"cert-file": f"{stem}.pem", "key-file": f"{stem}.key"}
    implied = {**pair, **{f"peer-{name}": path for name, path in pair.items()}, **_barriers(folder)}
    return {**values, **{name: values.get(name) or value for name, value in implied.items()}}


def weakening(values: Mapping[str, Any]) -> Iterator[Fault]:
    """Yield a fault for each of the given settings that would let in someone whom the folder keeps out."""
    if not values.get("members"):
        rule = f"{CERTIFICATES} needs the list members, such as `members: [a=https://a.example.org:2380]`"
        yield Fault(CERTIFICATES, None, rule)
    urls = {name: values.get(name, ()) for name in _URLS}
    urls["members"] = [parse_url(seat.url) for seat in values.get("members", ())]
    for name, listed in urls.items():
        for url in [each for each in listed if not each.secure][:1]:
            rule = f"{name} has {url}, but {CERTIFICATES} requires TLS: write {url.scheme}s:// instead"
            yield Fault(name, None, rule)
    for name, required in (_barriers(values[CERTIFICATES]) | {"peer-cert-allowed-hostname": ()}).items():
        if values.get(name, "") not in (required, "", ()):
            key = BY_NAME[name].setting.file_key
            yield Fault(key, None, f"{key} would replace a check of {CERTIFICATES}: remove one of the two")


def _barriers(folder: str) -> dict[str, object]:
    authority = str(PurePath(folder, CA_FILE))
    return {
        "trusted-ca-file": authority,
        "client-cert-auth": True,
        "peer-trusted-ca-file": authority,
        "peer-client-cert-auth": True,
        "peer-cert-allowed-cn": (MEMBERS_NAME,),
    }
