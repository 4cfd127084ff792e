"""Counts what a lone request costs each of three members. Counts vary less than times, but include the ticks.

Instructions are counted by valgrind, and system calls by strace. Both slow the members, so each has a run of its own.
Under valgrind, a request takes longer than the pause, so there is none.
"""

import re
import shutil
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from pathlib import Path
from typing import Final

import grpc

from tests.e2e.cluster import Cluster, MemberProcess
from tests.e2e.harness import Program

REQUESTS_COUNT: Final = 200
PAUSE_S: Final = 0.01
SETTINGS: Final = {"heartbeat-interval": 100, "election-timeout": 5000}

Meter = Callable[[MemberProcess, Counter[str]], AbstractContextManager[None]]


def table(program: Program, method: str, request: bytes, folder: Path) -> str:
    """Return the counts for one request to the leader."""
    if missing := [name for name in ("strace", "valgrind") if shutil.which(name) is None]:
        raise SystemExit(f"counting needs {' and '.join(missing)}")
    columns: list[Counter[str]] = [Counter(), Counter(), Counter()]
    valgrind = ("valgrind", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={folder}/slow/%p.out")
    runs: list[tuple[str, Program, float, list[Meter]]] = [
        ("plain", program, PAUSE_S, [_own_counters, _system_calls]),
        ("slow", program._replace(command=(*valgrind, *program.command)), 0.0, [_instructions]),
    ]
    for name, run, pause_s, meters in runs:
        with closing(Cluster(folder / name, programs=[run] * 3, settings=SETTINGS, proxied=False)) as cluster:
            cluster.found(3)
            for meter in meters:
                _measure([cluster.leader(), *cluster.followers()], columns, meter, method, request, pause_s)
    names = sorted(name for name, count in (columns[0] | columns[1]).items() if count >= REQUESTS_COUNT / 20)
    rows = [f"{name:36}" + "".join(f"{each[name] / REQUESTS_COUNT:12,.1f}" for each in columns) for name in names]
    return "\n".join([f"{'':36}{'leader':>12}{'follower':>12}{'follower':>12}", *rows])


def _measure(
    members: list[MemberProcess], columns: list[Counter[str]], meter: Meter, method: str, request: bytes, pause_s: float
) -> None:
    with grpc.insecure_channel(members[0].endpoint) as channel, ExitStack() as meters:
        call: Callable[..., bytes] = channel.unary_unary(f"/etcdserverpb.{method}")
        for _ in range(100):  # Python specializes code that has run often
            call(request, timeout=60)
        for member, column in zip(members, columns, strict=True):
            meters.enter_context(meter(member, column))
        for _ in range(REQUESTS_COUNT):
            call(request, timeout=60)
            time.sleep(pause_s)


@contextmanager
def _own_counters(member: MemberProcess, counts: Counter[str]) -> Iterator[None]:
    counts.subtract(_messages(member))
    counts["wake-ups"] -= _wake_ups(member.pid)
    yield
    counts["wake-ups"] += _wake_ups(member.pid)
    counts.update(_messages(member))


def _messages(member: MemberProcess) -> dict[str, int]:
    found = re.findall(r'actcd_actor_messages_total\{actor="(\w+)"\} (\S+)', member.page("/metrics")[1].decode())
    return {f"messages to {actor}": int(float(count)) for actor, count in found}


def _wake_ups(pid: int) -> int:
    statuses = "".join(path.read_text() for path in Path(f"/proc/{pid}/task").glob("*/status"))
    return sum(map(int, re.findall(r"\nvoluntary_ctxt_switches:\s*(\d+)", statuses)))


@contextmanager
def _system_calls(member: MemberProcess, counts: Counter[str]) -> Iterator[None]:
    command = ["strace", "--follow-forks", "--summary-only", "--summary-columns=calls,name", f"--attach={member.pid}"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as strace:
        assert strace.stderr is not None
        if "attached" not in (line := strace.stderr.readline()):
            raise SystemExit(f"strace may need to be run as root: {line}")
        try:
            yield
        finally:
            strace.send_signal(signal.SIGINT)
        for count, name in re.findall(r"^ *(\d+) (\w+)$", strace.stderr.read(), re.MULTILINE):
            counts["system calls" if name == "total" else f"system calls: {name}"] = int(count)


@contextmanager
def _instructions(member: MemberProcess, counts: Counter[str]) -> Iterator[None]:
    subprocess.run(["callgrind_control", "--instr=on", str(member.pid)], check=True, capture_output=True)
    yield
    subprocess.run(["callgrind_control", "--dump", str(member.pid)], check=True, capture_output=True)
    dump = (member.directory.parent / f"{member.pid}.out.1").read_text()
    counts["instructions"] = int(dump.rpartition("totals:")[2])
