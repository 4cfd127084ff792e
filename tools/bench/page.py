"""Write docs/benchmark.json into the documents: the marked parts of docs/benchmark.md and README.md, and the chart."""

import json
import re
import statistics
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from tools.bench import chart
from tools.bench.report import advantage, summary

ROOT: Final = Path(__file__).parents[2]
DATA: Final = ROOT / "docs/benchmark.json"

BEHIND_FACTOR: Final = 0.95
"""Below this factor etcd counts as ahead. Smaller differences are noise."""

CHARTED: Final = re.compile(
    r"^(put|linearizable.*|txn \(compare, put\)|lease grant), 100 clients|^put latency.*median|keys, 1 client|^watch"
    r"|^memory, (empty|[\d,]+ keys)$|newest|write|revoke|delete|compaction|one lock|put at the leader|at the leader, 1"
)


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
        "delete all|revoke",
        "deleting very many keys",
        "actcd reads each key's row and record, and writes three rows and a record for it. A deletion of more than "
        "65,536 keys is written before it is answered. Status, `/metrics` and serializable reads go on meanwhile.",
    ),
    Topic(
        "overwrite all",
        "overwriting very many keys",
        "Each put reads its key's row from LevelDB, and its record from the log.",
    ),
    Topic("^(put|txn|linearizable).*, 1 client", "some requests of a lone client"),
    Topic("^load of", "bulk loads"),
    Topic("^mutex", "locks"),
    Topic("^lease grant", "lease grants"),
    Topic(
        "^3 members, put latency",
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
        if figure.factor < BEHIND_FACTOR:
            known = (topic for topic in TOPICS if re.search(topic.pattern, figure.name))
            groups.setdefault(next(known, Topic("", "other figures")), []).append(figure)
    return groups


def _summary(run: Run) -> str:
    by_name = {figure.name: figure for figure in run.figures}
    latency = by_name["put latency, 1 client, median"]
    puts, reads = by_name["put, 100 clients"], by_name["linearizable range of one key, 100 clients"]
    text = (
        f"On {run.processors} processors, one client's put takes {statistics.median(latency.actcd):.2f} ms, and "
        f"{statistics.median(latency.etcd):.2f} ms with etcd {run.etcd}. 100 clients get {puts.factor:.1f} times "
        f"etcd's puts and {reads.factor:.1f} times its reads per second."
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
    costs = [advantage(each.unit, each.actcd, each.threads) for each in _on_threads(run)]
    if costs:
        lines.append(
            f"\nWith `dispatcher: threads`, puts and ranges are {min(costs):.1f} to {max(costs):.1f} times slower than "
            "with the default, because the actors' threads take turns at Python's GIL. The table's last rows show them."
        )
    return "\n".join(lines)


def _on_threads(run: Run) -> list[Figure]:
    return [figure for figure in run.figures if figure.threads and figure.unit == "/s"]


def _table(run: Run) -> str:
    threads = [
        each._replace(name=f"`dispatcher: threads`: {each.name}", actcd=each.threads) for each in _on_threads(run)
    ]
    lines = ["| figure | unit | actcd | etcd | factor |", "| --- | --- | ---: | ---: | ---: |"]
    lines += [
        f"| {each.name} | {each.unit} | {summary(each.actcd)} | {summary(each.etcd)} | {each.factor:.2f} |"
        for each in [*run.figures, *threads]
    ]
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
    parts = {"summary": _summary(run), "behind": _list(run), "table": _table(run), "run": _method(run)}
    bars = {figure.name: figure.factor for figure in run.figures if CHARTED.search(figure.name)}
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
