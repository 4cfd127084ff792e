"""Measures a member's process and files, and decides which of the figures go on growing."""

import os
from contextlib import suppress
from pathlib import Path
from statistics import median

MIB = 1 << 20
NOISE = {
    "objects": 1000,
    "allocated blocks": 20_000,
    "garbage of full collections": 5000,
    "memory in MiB": 20,
    "memory without LevelDB's table in MiB": 9,
    "descriptors": 50,
    "threads": 4,
    "archive writer's memory in MiB": 100,
    "largest archive writer's memory in MiB": 24,
    "archive writer's descriptors": 50,
    "archive writer's threads": 12,
    "files": 10,
    "size of files in MiB": 140,
    "size of LevelDB's bookkeeping in MiB": 4,
    "longest pause in ms": 50,
}
"""The rise of each figure that caches and the timing of a measurement can cause, without any ageing."""


def measure(seat, census):
    """Return the figures by name. Those of the child process vary more, because only one member writes the archive."""
    figures = dict.fromkeys(NOISE, 0) | {f"objects: {kind}": count for kind, count in census["objects"].items()}
    figures["allocated blocks"] = census["blocks"]
    figures["garbage of full collections"] = census["collected"]
    figures["longest pause in ms"] = census["pause_s"] * 1000
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError, KeyError):  # it has ended
            status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
            if seat.pid in {int(status["Pid"]), int(status["PPid"])}:
                whose = "" if seat.pid == int(status["Pid"]) else "archive writer's "
                figures[f"{whose}memory in MiB"] += int(status["RssAnon"].split()[0]) / 1024
                figures[f"{whose}threads"] += int(status["Threads"])
                figures[f"{whose}descriptors"] += len(list((process / "fd").iterdir()))
    # The table in memory fills and empties over minutes, and has twice the size of its log.
    logs_mib = 0
    for log in Path(seat.data_dir).glob("member/db/*.log"):
        with suppress(FileNotFoundError):
            logs_mib += log.stat().st_size / MIB
    figures["memory without LevelDB's table in MiB"] = figures["memory in MiB"] - 2 * logs_mib
    for folder, _, names in os.walk(seat.data_dir):
        for name in names:
            with suppress(FileNotFoundError):
                size_mib = Path(folder, name).stat().st_size / MIB
                figures["files"] += 1
                figures["size of files in MiB"] += size_mib
                figures["size of LevelDB's bookkeeping in MiB"] += size_mib * name.startswith(("MANIFEST", "LOG"))
    del figures["objects"], figures["largest archive writer's memory in MiB"]
    return figures


def of_cluster(members):
    """Return the cluster's figures for each round of the *members*. They stay level when another writer takes over."""
    name = "archive writer's memory in MiB"
    return [{f"largest {name}": max(each[name] for each in figures)} for figures in zip(*members, strict=True)]


def levels(rounds):
    """Return the median of each figure in each of the last three quarters of *rounds*. The first is the warm-up."""
    quarters = [rounds[len(rounds) * number // 4 : len(rounds) * (number + 1) // 4] for number in (1, 2, 3)]
    names = sorted({name for figures in rounds for name in figures})
    return {name: [median(figures.get(name, 0) for figures in quarter) for quarter in quarters] for name in names}


def grows(name, first, second, third):
    """Whether a figure rises in both steps, beyond its noise. One that has levelled off does not count."""
    return min(second - first, third - second) > NOISE[name.partition(":")[0]] / 2
