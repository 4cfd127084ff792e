"""Write the benchmark's data into the documents: the marked parts of its two pages and of README.md, and the chart."""

import re
import statistics
from collections.abc import Iterable, Mapping, Sequence
from math import inf
from pathlib import Path
from typing import Final, NamedTuple

from tools.bench import chart, cloud
from tools.bench.page_data import DOCS, FAULTS, SPEED, Figure, Results, load
from tools.bench.report import number
from tools.generated_text import filled

README: Final = DOCS.parent / "README.md"
GUIDE: Final = DOCS / "benchmark.md"
TABLES: Final = DOCS / "reference" / "benchmark.md"

IN_CLUSTER: Final = "3 members"
FLOORS: Final = {cloud.FLOOR.format(sync_ms): sync_ms for sync_ms in cloud.SYNCS_MS}
"""Figures of the machine, not of a server."""
OWN_TABLES: Final = ("connections", "restores", "lists")
"""Rows that each have a table of their own."""
TOPICS_IN_README: Final = 3
"""How many of etcd's largest leads the README names, so that they fit into one sentence."""


class Topic(NamedTuple):
    """Figures in which etcd can be ahead for one reason. A topic is shown only if etcd is ahead in one of them."""

    pattern: str
    title: str
    reason: str = ""
    quoted: str = ""
    """A pattern for the figures whose lead stands for the topic, if the others measure only a part of the work."""


TOPICS: Final = (
    Topic(
        "a restore of",
        "the processor time of a restore with its first start",
        "actcd starts Python twice, and converts the snapshot to its own files. The command alone is further behind.",
        quoted="first start",
    ),
    Topic("^count of", "counts at old revisions"),
    Topic("^keys_only", "lists of keys with large values"),
    Topic("from before half", "whole lists from before many updates"),
    Topic(
        "a connection with",
        "the processor time of TLS handshakes",
        "A bare server with Python's `ssl` already takes at least etcd's time, and actcd also verifies the chain.",
    ),
    Topic(
        "the command get",
        "the processor time of short commands",
        "Python with protobuf and sockets alone takes much of it, and actcd's own imports most of the rest.",
    ),
    Topic(
        "^CPU time of /health",
        "the processor time of health probes",
        "Each opens a connection, whose fixed costs are higher in Python.",
    ),
    Topic("delete all|revoke", "deleting many keys at once"),
    Topic("overwrite all", "bulk overwrites"),
    Topic("with a lock each", "uncontended locks", "Each takes a transaction with a sorted range, and a deletion."),
    Topic("compaction", "compaction"),
    Topic(
        "on one lock",
        "one contended lock",
        "Each handover of the lock waits for single requests, which cannot be batched.",
    ),
    Topic(
        "lone put|1 client",
        "the latency or processor time of sequential puts of a single client",
        "actcd gains by handling requests in batches. A request that arrives alone bears the fixed costs of a batch.",
    ),
    Topic("^idle", "the processor time of idle members", "Each heartbeat and each check of the disk wakes Python."),
    Topic("^memory, empty", "the memory of an empty member", "Python and its libraries take much of it."),
    Topic(
        "engine: grpcio",
        "some loads with `engine: grpcio`",
        "grpcio's core and its Python binding take most of the time of a short call.",
    ),
    Topic(
        "^dispatcher", "puts with `dispatcher: threads`", "Under the GIL, each message then costs a switch of threads."
    ),
)


def _compared(results: Results) -> list[Figure]:
    return [figure for figure in results.figures if figure.name not in FLOORS]


def _losses(figures: Iterable[Figure]) -> Mapping[Topic, Sequence[Figure]]:
    """Group the figures in which etcd is ahead, the largest lead first."""
    groups: dict[Topic, list[Figure]] = {}
    for figure in sorted(figures, key=lambda figure: figure.factor or 0):
        if figure.winner == "etcd":
            known = (topic for topic in TOPICS if re.search(topic.pattern, figure.name))
            groups.setdefault(next(known, Topic("", "some other figures")), []).append(figure)
    known_first = sorted(groups, key=lambda topic: (topic not in TOPICS, -max(_leads(topic, groups[topic]), default=0)))
    return {topic: groups[topic] for topic in known_first}


def _actcd(results: Results, figures: Iterable[Figure]) -> str:
    """Return the title of actcd's column, with the releases that *figures* were measured with."""
    return "actcd " + " or ".join(sorted({results.rows[each.row].release for each in figures}))


def _summary(speed: Results, losses: Mapping[Topic, Sequence[Figure]]) -> str:
    """Return the table of the headline figures, their conditions, and a sentence on where etcd is ahead."""
    by_name = {figure.name: figure for figure in speed.figures}
    sync_ms = cloud.SYNCS_MS[0]
    puts = by_name[cloud.PUTS.format(sync_ms)]
    headlines = {
        "puts per second, 1,000 clients": puts,
        "linearizable reads per second, 1,000 clients": by_name[cloud.READS],
        "latency of a single put, in ms": by_name[cloud.LONE_PUT.format(sync_ms)],
    }
    conditions = speed.rows[puts.row]
    actcd = _actcd(speed, headlines.values())
    rows = [
        [f"three members, TLS, {sync_ms} ms per fsync", actcd, f"etcd {conditions.etcd}", "factor"],
        ["---", *["---:"] * 3],
        *([title, _median(each.actcd), _median(each.etcd), f"{each.factor:.1f}"] for title, each in headlines.items()),
    ]
    text = (
        f"{_markdown(rows)}\n\nThe factor is the median ratio of paired runs: above 1, actcd is better.\n"
        f"All servers and clients shared {conditions.processors} CPUs. "
        f"etcd can use more, but no run had more than {max(each.processors for each in speed.rows.values())}."
    )
    return f"{text}\n{_largest_losses(losses)}" if losses else text


def _largest_losses(losses: Mapping[Topic, Sequence[Figure]]) -> str:
    """Return one sentence with the number of topics in which etcd is ahead, and its largest leads."""
    largest = [f"{topic.title}{_lead(topic, figures)}" for topic, figures in losses.items()][:TOPICS_IN_README]
    count = "one area" if len(losses) == 1 else f"{len(losses)} areas"
    return f"etcd is ahead in [{count}](docs/benchmark.md#where-etcd-is-ahead), most of all in: {'; '.join(largest)}."


def _leads(topic: Topic, figures: Iterable[Figure]) -> list[float]:
    """Return how many times better etcd is in each figure that stands for *topic*."""
    return [1 / each.factor for each in figures if each.factor and re.search(topic.quoted, each.name)]


def _lead(topic: Topic, figures: Iterable[Figure]) -> str:
    """Return the range of the leads in parentheses; nothing if the figures have no factor."""
    leads = _leads(topic, figures)
    if not leads:
        return ""
    lowest = _rounded(min(leads))
    highest = _rounded(max(leads))
    return f" ({highest} times)" if lowest == highest else f" ({lowest} to {highest} times)"


def _rounded(lead: float) -> str:
    """Return a factor with one or two digits, since runs differ by a fifth; with three if it would read 1.0."""
    if lead < 1.05:
        return f"{lead:.2f}"
    return f"{lead:.0f}" if lead >= 3 else f"{lead:.1f}"


def _list(losses: Mapping[Topic, Sequence[Figure]]) -> str:
    """Return a line for each topic, with its largest lead. Figures without a known reason are named instead."""
    lines = []
    for topic, figures in losses.items():
        text = topic.reason or "; ".join(f"*{each.name}*" for each in figures) + "."
        title = topic.title[0].upper() + topic.title[1:]
        lines.append(f"- **{title}**{_lead(topic, figures)}. {text}")
    return "\n".join(lines)


def _markdown(rows: Iterable[Iterable[str]]) -> str:
    return "\n".join(f"| {' | '.join(cells)} |" for cells in rows)


def _median(values: Sequence[float]) -> str:
    median = statistics.median(values)
    return "timed out" if median == inf else number(median)


def _factors(figure: Figure) -> list[str]:
    """Return the median, the lowest and the highest factor."""
    return [f"{pick(figure.factors):.2f}" if figure.factors else "" for pick in (statistics.median, min, max)]


def _speed_table(speed: Results, figures: Sequence[Figure]) -> str:
    rows = [
        ["figure", "unit", _actcd(speed, figures), "etcd", "factor", "lowest", "highest", "ahead"],
        ["---", "---", *["---:"] * 5, "---"],
    ]
    for each in figures:
        name = each.name.removeprefix(f"{IN_CLUSTER}, ")
        rows.append([name, each.unit, _median(each.actcd), _median(each.etcd), *_factors(each), each.winner])
    return _markdown(rows)


def _faults_table(faults: Results) -> str:
    titles = ["fault", "figure (lower is better)", "unit", _actcd(faults, faults.figures), "etcd"]
    rows = [titles, [*["---"] * 3, *["---:"] * 2]]
    previous = ""
    for each in faults.figures:
        fault, _, name = each.name.partition(": ")
        rows.append(["" if fault == previous else fault, name, each.unit, _median(each.actcd), _median(each.etcd)])
        previous = fault
    return _markdown(rows)


def _floors(speed: Results) -> str:
    floors = [
        f"{_median([*each.actcd, *each.etcd])} ms with syncs of {FLOORS[each.name]} ms"
        for each in speed.figures
        if each.name in FLOORS
    ]
    return f"No put can be faster than one sync and one round trip, which took {', and '.join(floors)}."


def _conditions(results: Results) -> str:
    """Return a sentence for all rows that share their conditions. The largest group is last, and has no names."""
    groups: dict[str, list[str]] = {}
    for row, each in results.rows.items():
        programs = f"{each.rounds} rounds of actcd {each.release} and etcd {each.etcd}"
        groups.setdefault(f"{programs}, on {each.processors} CPUs ({each.machine})", []).append(f"`{row}`")
    *others, usual = sorted(groups, key=lambda text: len(groups[text]))
    lines = [f"{', '.join(groups[text])} had {text}." for text in others]
    return "\n".join([*lines, f"All {'other ' if others else ''}rows had {usual}."])


def _grpcio(speed: Results) -> str:
    factors = {each.row: each.factor for each in speed.figures}
    return (
        f"One member with `config/threads-grpcio.yaml` serves {factors['grpcio']:.1f} times etcd's puts, "
        f"{factors['grpcio-ranges']:.1f} times its reads, and {factors['grpcio-watch']:.1f} times its watch events."
    )


def documents(speed: Results, faults: Results) -> Mapping[Path, str]:
    """Return the content that each document must have."""
    figures = _compared(speed)
    cluster = [each for each in figures if IN_CLUSTER in each.name]
    single = [each for each in figures if each not in cluster and each.row not in OWN_TABLES]
    losses = _losses([*figures, *faults.figures])
    tables = {
        "cluster": f"{_speed_table(speed, cluster)}\n\n{_floors(speed)}",
        "single": _speed_table(speed, single),
        **{row: _speed_table(speed, [each for each in figures if each.row == row]) for row in OWN_TABLES},
        "run": _conditions(speed),
        "faults": _faults_table(faults),
        "fault runs": _conditions(faults),
    }
    bars = {each.name: each.factor for each in figures if each.winner and each.factor}
    return {
        README: filled(README, {"summary": _summary(speed, losses)}),
        GUIDE: filled(GUIDE, {"behind": _list(losses), "grpcio": _grpcio(speed)}),
        TABLES: filled(TABLES, tables),
        GUIDE.with_suffix(".svg"): chart.draw(bars),
    }


def main() -> None:
    for path, text in documents(load(SPEED), load(FAULTS)).items():
        path.write_text(text)


if __name__ == "__main__":
    main()
