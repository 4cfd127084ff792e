"""Parses the setting `limits`: space below a prefix, and rates of a user or an address."""

from __future__ import annotations

import re
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Final

from actcd.config.config_warnings import nearest
from actcd.config.errors import BadValue
from actcd.core.usage.limits import ADDRESS, PREFIX, USER, Limit
from actcd.inputs.pasted import meant_prefix, prefix_fault

LIMITS_MAX: Final = 1000
REPORT_ONLY: Final = "report-only"
HISTORY_BYTES: Final = "history-bytes"
_RATES: Final = ("requests-per-second", "bytes-per-second")
AMOUNTS: Final = {PREFIX: ("keys", "bytes"), USER: _RATES, ADDRESS: _RATES}
"""The keys of count_max and bytes_max for each kind of limit."""
LIMIT_KEYS: Final = frozenset((*AMOUNTS, *AMOUNTS[PREFIX], *_RATES, HISTORY_BYTES, REPORT_ONLY))

_SIZE: Final = re.compile(r"(\d{1,19}(?:\.\d{1,9})?)\s*(?:([kmgt])(i?))?b?", re.IGNORECASE)
_RATE_MIN: Final = 0.001


def read_limits(value: object) -> tuple[Limit, ...]:
    """Return the limits in *value*, which is parsed YAML; raise BadValue for the first fault."""
    if not isinstance(value, list):
        raise BadValue("limits must be a list, with a dash before each limit")
    if len(value) > LIMITS_MAX:
        raise BadValue(f"limits has {len(value)} entries; the maximum is {LIMITS_MAX}")
    limits: dict[tuple[str, bytes, bool], Limit] = {}
    for position, entry in enumerate(value):
        try:
            limit = _limit(entry)
        except BadValue as error:
            raise BadValue(f"limits, entry {position + 1}: {error}", (position, *error.inside)) from None
        if limits.setdefault((limit.kind, limit.subject, limit.report_only), limit) is not limit:
            raise BadValue(f"limits, entry {position + 1}: {limit.name} has a limit already", (position,))
    return tuple(limits.values())


def write_limits(limits: tuple[Limit, ...]) -> list[dict[str, object]]:
    return [
        {
            limit.kind: limit.subject.decode(errors="backslashreplace"),
            **{key: amount for key, amount in zip(AMOUNTS[limit.kind], limit[2:4], strict=True) if amount is not None},
            **({} if limit.history_bytes_max is None else {HISTORY_BYTES: limit.history_bytes_max}),
            REPORT_ONLY: limit.report_only,
        }
        for limit in limits
    ]


def _limit(entry: object) -> Limit:
    if not isinstance(entry, dict):
        raise BadValue("expected keys and values, such as {prefix: /a/, keys: 1000}")
    given = {str(key).lower(): value for key, value in entry.items()}
    for key, value in given.items():  # within braces, YAML reads both mistakes as keys without values
        if value is None and (":" in key or key[:1].isdigit()):
            advice = f"put a space after the colon of {key}" if ":" in key else "write numbers without commas"
            raise BadValue(advice, (key,))
    kinds = [kind for kind in AMOUNTS if kind in given]
    if len(kinds) != 1:
        raise BadValue("expected exactly one of prefix, user and address")
    (kind,) = kinds
    count_key, bytes_key = AMOUNTS[kind]
    amounts = [count_key, bytes_key, *([HISTORY_BYTES] if kind == PREFIX else [])]
    known = {kind, *amounts, REPORT_ONLY}
    for key in given:
        if key not in known:
            near = nearest(key, known, 0.6)
            advice = f"did you mean {near}?" if near else f"it has {', '.join(amounts)} and {REPORT_ONLY}"
            raise BadValue(f"a limit for this {kind} has no key {key}; {advice}", (key,))
    if given.keys().isdisjoint(amounts):
        raise BadValue(f"expected {' or '.join(amounts)}")
    report_only = given.get(REPORT_ONLY, False)
    if not isinstance(report_only, bool):
        raise BadValue(f"{REPORT_ONLY} must be true or false, not {report_only!r}", (REPORT_ONLY,))
    count_max, bytes_max, *history = (_amount(key, given[key]) if key in given else None for key in amounts)
    return Limit(kind, _subject(kind, given[kind]), count_max, bytes_max, report_only, *history)


def _subject(kind: str, value: object) -> bytes:
    if kind != ADDRESS and isinstance(value, bytes):  # !!binary, which is taken as it is
        return value
    if not isinstance(value, str) or (kind != PREFIX and not value):
        raise BadValue(f"{kind} must be a text (put it into quotes), not {value!r}", (kind,))
    if kind != ADDRESS and (fault := prefix_fault(value)):
        raise BadValue(f"{kind} {value}: {fault}", (kind,))
    try:
        if kind == ADDRESS:
            network = _network(value.strip())
            value = str(network.network_address if network.num_addresses == 1 else network)
        return meant_prefix(value).encode()
    except ValueError:
        expected = "an IP address without a port, or a network such as 10.1.0.0/16" if kind == ADDRESS else "UTF-8"
        raise BadValue(f"{kind} must be {expected}, not {value!r}", (kind,)) from None


def _network(text: str) -> IPv4Network | IPv6Network:
    """Return the network *text*; one like ::ffff:10.0.0.1 as IPv4, which is how clients' addresses are matched."""
    network = ip_network(text, strict=False)
    if isinstance(network, IPv6Network) and (mapped := network.network_address.ipv4_mapped):
        return IPv4Network((mapped, network.prefixlen - 96))
    return network


def _amount(key: str, value: object) -> float:
    is_size, is_rate = "bytes" in key, key in _RATES
    amount = value
    size = _SIZE.fullmatch(value.strip()) if isinstance(value, str) else None
    if size and (is_size or not size[0].lower().endswith("b")):
        number, unit, binary = size.groups()
        amount = float(number) * (1024 if binary else 1000) ** " kmgt".index((unit or " ").lower())
    least = _RATE_MIN if is_rate else 0
    if isinstance(amount, bool) or not isinstance(amount, int | float) or not least <= amount < 2**63:
        expected = "a size such as 500kB, 1.5GB or 64MiB" if is_size else "a number"
        raise BadValue(f"{key} must be {expected}{', above 0' if is_rate else ''}, not {value!r}", (key,))
    if not is_rate and (isinstance(value, float) or (size and "." in size[1] and not size[2])):
        raise BadValue(f"{key} must be a whole number, without a dot between its thousands", (key,))
    return amount if is_rate else round(amount)
