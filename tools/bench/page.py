"""Write docs/benchmark.json into the documents: the marked parts of docs/benchmark.md and README.md, and the chart."""

import json
import re
import statistics
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from tools.bench import chart, cloud
from tools.bench.report import advantage, summary

ROOT: Final = Path(__file__).parents[2]
DATA: Final = ROOT / "docs/benchmark.json"

IN_CLUSTER: Final = "3 members, "
FLOORS: Final = {cloud.FLOOR.format(sync_ms) for sync_ms in cloud.SYNCS_MS}
"""Figures of the machine, not of a server."""


class Figure(NamedTuple):
    """One value for each round and program. *threads* is actcd with `dispatcher: threads`."""

    name: str
    unit: str
    actcd: Sequence[float]
    etcd: Sequence[float]
    threads: Sequence[float] = ()

    @property
    def factor(self) -> float:
        return advantage(self.unit, self.actcd, self.etcd)

    @property
    def is_clear(self) -> bool:
        """Whether one program is better in all its rounds than the other in any. Nothing else is claimed."""
        return self.name not in FLOORS and (max(self.actcd) < min(self.etcd) or max(self.etcd) < min(self.actcd))


class Run(NamedTuple):
    date: str
    actcd: str
    etcd: str
    processors: int
    machine: str
    python: str
    seconds: float
    figures: Sequence[Figure]
    stolen_share: float = 0.0
    """Share of the processor time that the host of a virtual machine withheld."""


class Topic(NamedTuple):
    """Figures in which etcd can be ahead for one reason. A topic is shown only if etcd is ahead in one of them."""

    pattern: str
    title: str
    reason: str = ""


TOPICS: Final = (
    Topic(
        "delete all",
        "deleting very many keys",
        "actcd reads each key's row and record, and writes three rows and a record for it. A deletion of more than "
        "65,536 keys is written before it is answered. Status, `/metrics` and serializable reads go on meanwhile.",
    ),
    Topic("^(put|txn|linearizable).*, 1 client", "some requests of a lone client"),
    Topic("^mutex", "locks"),
    Topic(
        "^3 members.*lone put",
        "a lone client's puts in a cluster",
        "The members wait for the processors that they share, and a single entry costs actcd more processor time.",
    ),
    Topic("^memory, empty", "the memory of an empty member", "It includes Python and its libraries."),
)


def load() -> Run:
    content = json.loads(DATA.read_text())
    return Run(**{**content, "figures": [Figure(**figure) for figure in content["figures"]]})


def save(run: Run) -> None:
    """Write the data file, with one line for each figure."""
    figures = [{field: value for field, value in figure._asdict().items() if value} for figure in run.figures]
    lines = ",\n".join(f"  {json.dumps(figure)}" for figure in figures)
    DATA.write_text(json.dumps(run._replace(figures=[])._asdict(), indent=1).replace("[]", f"[\n{lines}\n ]") + "\n")


def _behind(run: Run) -> Mapping[Topic, Sequence[Figure]]:
    """Group the figures in which etcd is ahead, the largest lead first."""
    groups: dict[Topic, list[Figure]] = {}
    for figure in sorted(run.figures, key=lambda figure: figure.factor):
        if figure.is_clear and figure.factor < 1:
            known = (topic for topic in TOPICS if re.search(topic.pattern, figure.name))
            groups.setdefault(next(known, Topic("", "other figures")), []).append(figure)
    return groups


def _rate(figure: Figure, noun: str) -> str:
    comparison = f" ({figure.factor:.1f} times etcd's)" if figure.is_clear else ""
    return f"{round(statistics.median(figure.actcd), -3):,.0f} {noun} per second{comparison}"


def _summary(run: Run) -> str:
    by_name = {figure.name: figure for figure in run.figures}
    sync_ms = cloud.SYNCS_MS[0]
    lone, puts = by_name[cloud.LONE_PUT.format(sync_ms)], by_name[cloud.PUTS.format(sync_ms)]
    text = (
        f"Three members with TLS and syncs of {sync_ms} ms, on {run.processors} shared processors, give 1,000 clients "
        f"{_rate(puts, 'puts')} or {_rate(by_name[cloud.READS], 'reads')}. A lone put takes "
        f"{statistics.median(lone.actcd):.1f} ms, and {statistics.median(lone.etcd):.1f} ms with etcd {run.etcd}."
    )
    titles = sorted((topic for topic in _behind(run) if topic in TOPICS), key=TOPICS.index)
    if not titles:
        return text
    listed = " and ".join(", ".join(topic.title for topic in titles).rsplit(", ", 1))
    return f"{text} etcd is ahead in {listed}."


def _list(run: Run) -> str:
    lines = []
    for topic, figures in _behind(run).items():
        leads = "; ".join(f"{1 / figure.factor:.1f} times in *{figure.name}*" for figure in figures)
        lines.append(f"- **{topic.title[0].upper()}{topic.title[1:]}**: {leads}. {topic.reason}".rstrip())
    return "\n".join(lines)


def _table(figures: Iterable[Figure]) -> str:
    lines = ["| figure | unit | actcd | etcd | factor |", "| --- | --- | ---: | ---: | ---: |"]
    for each in figures:
        factor = f"{each.factor:.1f}" if each.is_clear else ""
        name = each.name.removeprefix(IN_CLUSTER)
        lines.append(f"| {name} | {each.unit} | {summary(each.actcd)} | {summary(each.etcd)} | {factor} |")
    return "\n".join(lines)


def _method(run: Run) -> str:
    stolen = f"The host withheld {run.stolen_share * 100:.0f} % of the processor time. " if run.stolen_share else ""
    return (
        f"actcd {run.actcd} on Python {run.python} and etcd {run.etcd} ran {len(run.figures[0].actcd)} rounds on "
        f"{run.date}, on {run.processors} processors ({run.machine}). A load lasts at least {run.seconds} s. "
        f"{stolen}[benchmark.json](benchmark.json) has the values of all rounds."
    )


def filled(path: Path, parts: Mapping[str, str]) -> str:
    """Return the text of *path*, with each part between its marks."""
    text = path.read_text()
    for name, part in parts.items():
        begin, end = f"<!-- begin {name} -->", f"<!-- end {name} -->"
        text = text[: text.index(begin) + len(begin)] + part + text[text.index(end) :]
    return text


def documents(run: Run) -> Mapping[Path, str]:
    """Return the content that each document must have."""
    page, readme = ROOT / "docs/benchmark.md", ROOT / "README.md"
    cluster = [each for each in run.figures if each.name.startswith(IN_CLUSTER)]
    single = [each for each in run.figures if each not in cluster]
    single += [
        each._replace(name=f"`dispatcher: threads`: {each.name}", actcd=each.threads) for each in single if each.threads
    ]
    parts = {
        "summary": _summary(run),
        "cluster": _table(cluster),
        "single": _table(single),
        "behind": _list(run),
        "run": _method(run),
    }
    bars = {each.name: each.factor for each in run.figures if each.is_clear and each.unit != "us"}
    return {
        page: filled(page, {name: f"\n\n{part}\n\n" for name, part in parts.items()}),
        readme: filled(readme, {"summary": _summary(run)}),
        page.with_suffix(".svg"): chart.draw(bars),
    }


def main() -> None:
    for path, text in documents(load()).items():
        path.write_text(text)


if __name__ == "__main__":
    main()
