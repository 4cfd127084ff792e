"""The tables of `actcd top`: the sum of the members' responses as rates, and its lines for a terminal."""

from __future__ import annotations

from base64 import b64encode
from typing import TYPE_CHECKING, Any, Final

from actcd.cli.client.usage_output import bar
from actcd.core.printable import printable, printable_key, shortened
from actcd.core.sizes import human_size
from actcd.core.usage.load import TABLES

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from actcd.proto.usage_pb2 import TopResponse

Row = dict[str, Any]
Tables = dict[str, list[Row]]
"""As in the output of ``-w json``."""

ORDERS: Final[dict[str, Callable[[Row], tuple[float, float]]]] = {
    "time": lambda row: (row["processor_seconds_per_second"], row["requests_per_second"]),
    "requests": lambda row: (row["requests_per_second"], row["processor_seconds_per_second"]),
    "bytes": lambda row: (row["received_bytes_per_second"] + row["sent_bytes_per_second"], row["requests_per_second"]),
}
_RATES: Final = {
    "requests_per_second": "requests",
    "seconds_per_second": "time_s",
    "received_bytes_per_second": "received_bytes",
    "sent_bytes_per_second": "sent_bytes",
    "processor_seconds_per_second": "processor_s",
}
_TITLES: Final = {
    "users": ("USER", "(anonymous)"),
    "addresses": ("ADDRESS", "(unix socket)"),
    "connections": ("CONNECTION", "(unix socket)"),
    "methods": ("METHOD", ""),
    "prefixes": ("PREFIX", "(no prefix)"),
}
"""The heading of each table of load, and the label of an empty name."""
_BAR_WIDTH: Final = 8
_NAME_LENGTH_MAX: Final = 200


def tables_of(responses: Iterable[TopResponse], order: str) -> Tables:
    """Return the sum of *responses*, the heaviest rows first."""
    load: dict[str, dict[tuple[bytes, str], Row]] = {table: {} for table in TABLES}
    limits: dict[tuple[str, bool], Row] = {}
    watchers: list[Row] = []
    for response in responses:
        for row in response.rows:
            named = {**_named(row.name), **({"user": row.user} if row.table == "connections" else {})}
            sums = load.setdefault(row.table, {}).setdefault((row.name, row.user), named)
            for rate, count in _RATES.items():
                sums[rate] = sums.get(rate, 0.0) + getattr(row, count) / response.duration_s
        for limit in response.limits:
            named = {"name": limit.name, "report_only": limit.report_only}
            sums = limits.setdefault((limit.name, limit.report_only), named)
            sums["used_ratio"] = None if limit.used < 0 else limit.used
            for rate, count in (("delayed_per_second", "delayed"), ("refused_per_second", "refused")):
                sums[rate] = sums.get(rate, 0.0) + getattr(limit, count) / response.duration_s
        counts = ("connection", "user", "watchers", "backlog_revisions", "unsent_bytes")
        watchers += [_named(each.key) | {name: getattr(each, name) for name in counts} for each in response.watchers]
    tables = {table: sorted(rows.values(), key=ORDERS[order], reverse=True) for table, rows in load.items()}
    tables["watchers"] = _sorted(watchers, "backlog_revisions", "unsent_bytes", "watchers")
    tables["limits"] = _sorted(limits.values(), "refused_per_second", "delayed_per_second", "used_ratio")
    return tables


def _named(name: bytes) -> Row:
    return {"name": name.decode(errors="backslashreplace"), "name_base64": b64encode(name).decode(), "bytes": name}


def _sorted(rows: Iterable[Row], *fields: str) -> list[Row]:
    return sorted(rows, key=lambda row: [row[field] or 0 for field in fields], reverse=True)


def as_json(tables: Tables) -> Tables:
    return {
        table: [
            {
                key: round(value, 6) if isinstance(value, float) else value
                for key, value in row.items()
                if key != "bytes"
            }
            for row in rows
        ]
        for table, rows in tables.items()
    }


def summary(tables: Tables) -> str:
    requests, _, received, sent, _ = (sum(row[rate] for row in tables["methods"]) for rate in _RATES)
    return f"{_count(requests)} requests/s, {human_size(received)}/s in, {human_size(sent)}/s out"


def lines(tables: Tables, rows_max: int, height: int | None = None, *, bold: bool = False) -> list[str]:
    """Return the tables that have rows, each with at most *rows_max*, and with fewer if they exceed *height*."""
    sections = [section for section in _sections(tables) if len(section) > 1]
    if bold:
        sections = [[f"\x1b[1m{heading}\x1b[m", *rows] for heading, *rows in sections]
    for count in range(rows_max, 0, -1):
        for gap in ([""], []) if count <= 2 else ([""],):
            found = [line for section in sections for line in (*gap, *section[: count + 1])]
            if height is None or len(found) <= height:
                return found
    return found[:height]


def _sections(tables: Tables) -> Iterable[list[str]]:
    for table, (title, unnamed) in _TITLES.items():
        rows = tables[table]
        if table != "users" or any(row["name"] for row in rows):
            heading = _line("REQ/S", "IN/S", "OUT/S", "LATENCY", "CPU", title)
            yield [heading, *(_load_line(row, unnamed) for row in rows)]
    yield [
        _line("WRITES/S", "IN/S", "", "", "", "WRITTEN KEY"),
        *(
            _line(
                _count(row["requests_per_second"]), human_size(row["received_bytes_per_second"]), "", "", "", _name(row)
            )
            for row in tables["written_keys"]
        ),
    ]
    yield [_line("WATCHERS", "BACKLOG", "UNSENT", "", "", "WATCH STREAM"), *map(_watchers_line, tables["watchers"])]
    yield [_line("DELAY/S", "REFUSE/S", "", "", "USED", "LIMIT"), *map(_limit_line, tables["limits"])]


def _line(first: str, second: str, third: str, fourth: str, part: str, name: str) -> str:
    return f"{first:>8} {second:>8} {third:>7} {fourth:>8}  {part:<{_BAR_WIDTH + 5}}  {name}".rstrip()


def _load_line(row: Row, unnamed: str) -> str:
    requests, time_s, received, sent, processor_s = (row[rate] for rate in _RATES)
    latency = _duration(time_s / requests) if requests and time_s else ""
    name = f"{_name(row) or unnamed}  {_text(row.get('user', ''))}"
    return _line(_count(requests), human_size(received), human_size(sent), latency, _part(processor_s), name)


def _watchers_line(row: Row) -> str:
    name = "  ".join(filter(None, (_text(row["connection"]), _text(row["user"]), _name(row))))
    return _line(f"{row['watchers']:,}", f"{row['backlog_revisions']:,}", human_size(row["unsent_bytes"]), "", "", name)


def _limit_line(row: Row) -> str:
    used = "" if row["used_ratio"] is None else _part(row["used_ratio"])
    name = _text(row["name"]) + ("  (report-only)" if row["report_only"] else "")
    return _line(_count(row["delayed_per_second"]), _count(row["refused_per_second"]), "", "", used, name)


def _part(ratio: float) -> str:
    return f"{ratio:4.0%} {bar(min(ratio, 1.0), 0.0, 1.0, _BAR_WIDTH)}"


def _name(row: Row) -> str:
    return shortened(printable_key(row["bytes"]), _NAME_LENGTH_MAX)


def _text(text: str) -> str:
    return shortened(printable(text), _NAME_LENGTH_MAX)


def _count(rate: float) -> str:
    return f"{rate:.1f}" if 0 < rate < 0.95 else f"{rate:,.0f}"


def _duration(time_s: float) -> str:
    return f"{time_s:.1f} s" if time_s >= 1 else f"{time_s * 1000:.{0 if time_s >= 0.01 else 2}f} ms"
