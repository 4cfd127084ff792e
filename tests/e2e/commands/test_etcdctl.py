"""The output of etcdctl must be the same for actcd and for the real etcd, word for word.

Scripts are lists of command lines, which etcdctl 3.4 runs, too. Values that may differ are first replaced by names:
ids, endpoints, the raft term, sizes and durations. Commands with unsorted output (the keys of a lease) get a single
key. All scripts share one pair of servers, so revisions are counted from the beginning of a script. `check perf` and
`check datascale` take a minute and are left out.
"""

import re
import signal
import subprocess
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Self

import pytest

from tests.e2e import releases
from tests.e2e.auth_client import CHEAP
from tests.e2e.client import CALL_TIMEOUT_S
from tests.e2e.commands.etcdctl_scripts import (
    MEMBER,
    SCRIPTS,
    Session,
    Step,
)
from tests.e2e.conftest import MakeServer
from tests.e2e.harness import (
    SHORT_TIMEOUTS,
    Program,
    Server,
    actcd,
    etcd_tool,
    etcdctl_environment,
    real_etcd,
    run_etcdctl,
    running_together,
    wait_for,
)
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e


class Pair:
    """An actcd and an etcd that have received exactly the same commands."""

    def __init__(self, folder: Path, reference: Program) -> None:
        self._stack = ExitStack()
        self.differ = False
        servers = [Server(program, folder / program.name, CHEAP) for program in (actcd(), reference)]
        self._stack.enter_context(running_together(*servers))
        # A new etcd 3.7 reports "unknown", and then 3.5, for up to four seconds.
        version = servers[1].versions()["etcdcluster"]
        wait_for(lambda: servers[1].versions().get("storage", version) == version, 60, "etcd has a storage version")
        self.subject, self.reference = (Session(server) for server in servers)

    def compare(self, script: Sequence[Step], tool: str) -> None:
        """Run *script* against both servers.

        The first difference raises an AssertionError, and makes the pair unusable.
        """
        self.differ = True
        since = self.subject.clear()
        assert since == self.reference.clear()
        with ThreadPoolExecutor(1) as beside:
            for number, step in enumerate(script):
                expecting = beside.submit(self.reference.run, step, since, tool)
                got, expected = self.subject.run(step, since, tool), expecting.result()
                assert got == expected, f"step {number}: etcdctl {step}\n--- subject {got}\n--- etcd {expected}"
        self.differ = False

    def close(self) -> None:
        """Stop both servers."""
        self._stack.close()


@pytest.fixture(scope="module")
def pairs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[Program], Pair]]:
    """Factory of this module's pair with a given etcd, or of a new pair after a test has left a difference."""
    started: dict[Program, Pair] = {}

    def current(reference: Program) -> Pair:
        pair = started.get(reference)
        if pair is None or pair.differ:
            if pair is not None:
                pair.close()
            pair = started[reference] = Pair(tmp_path_factory.mktemp("pair"), reference)
        return pair

    yield current
    for pair in started.values():
        pair.close()


@pytest.fixture
def pair(request: pytest.FixtureRequest, pairs: Callable[[Program], Pair]) -> Pair:
    """Two servers with the same data. The newest etcdctl is compared on the newest etcd."""
    newest = "tool" in request.fixturenames and is_newest(request.getfixturevalue("tool"))
    return pairs(releases.etcd("3.7") if newest else real_etcd())


@pytest.fixture(params=["3.5", *(pytest.param(each, marks=pytest.mark.reference) for each in ("3.4", "3.7"))])
def tool(request: pytest.FixtureRequest) -> str:
    """Path of an etcdctl: 3.5.1, the newest, or 3.4. The tests are skipped where it is not installed."""
    if request.param == "3.5":
        return etcd_tool("etcdctl")
    if request.param == "3.7":
        return releases.tool("etcdctl", "3.7")
    return releases.etcdctl_3_4()


def is_newest(tool: str) -> bool:
    """Whether `make reference` has built this etcdctl."""
    return tool.startswith(str(releases.FOLDER))


@pytest.mark.parametrize("name", sampled([*SCRIPTS, "member"], "key-value", "member"))
def test_same_output(pair: Pair, tool: str, name: str) -> None:
    """Every command of the script has the same output and exit code on both servers."""
    pair.compare(MEMBER if name == "member" else SCRIPTS[name], tool)


class Running:
    """An etcdctl that runs until it is interrupted."""

    def __init__(self, session: Session, tool: str, *arguments: str) -> None:
        self._session = session
        self._process = subprocess.Popen(
            [tool, f"--endpoints={session.server.endpoint}", *arguments],
            env=etcdctl_environment(session.server),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def type(self, line: str) -> None:
        """Write one line to its standard input."""
        assert self._process.stdin is not None
        self._process.stdin.write(line + "\n")
        self._process.stdin.flush()

    def lines(self, count: int) -> str:
        """Return the next *count* lines of output, normalised."""
        assert self._process.stdout is not None
        return self._session.normalised("".join(self._process.stdout.readline() for _ in range(count)))

    def end(self, signal_number: int = signal.SIGINT) -> int:
        """Interrupt it, and return its exit code."""
        self._process.send_signal(signal_number)
        return self._process.wait(CALL_TIMEOUT_S)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.communicate()


def same_on_both(pair: Pair, observe: Callable[[Session], str]) -> str:
    """Run the same on both servers at once. Returns the result, which must be equal."""
    pair.differ = True
    with ThreadPoolExecutor(1) as beside:
        expecting = beside.submit(observe, pair.reference)
        got = observe(pair.subject)
        assert got == expecting.result()
    pair.differ = False
    return got


def test_watch_prints_events(pair: Pair, tool: str) -> None:
    """`etcdctl watch` prints history and live events, with previous values if requested, and runs commands for them."""
    since = pair.subject.clear()
    assert since == pair.reference.clear()

    def observe(session: Session) -> str:
        run_etcdctl(session.server, "put", "w/1", "first")
        run_etcdctl(session.server, "put", "w/1", "second")
        shown = ""
        rev = f"--rev={since + 1}"
        with (
            Running(session, tool, "watch", "--prefix", "w/", rev, "--prev-kv") as plain,
            Running(session, tool, "watch", "w/", "w0", rev, "-w", "json") as as_json,
            Running(session, tool, "watch", "w/1", rev, "--", "sh", "-c", "echo $ETCD_WATCH_VALUE") as executing,
            Running(session, tool, "watch", "-i") as typed,
        ):
            typed.type(f"watch w/1 {rev}")
            shown += plain.lines(8) + as_json.lines(1) + executing.lines(8) + typed.lines(6)
            run_etcdctl(session.server, "del", "w/1")
            shown += plain.lines(5) + as_json.lines(1) + executing.lines(3) + typed.lines(3)
            return shown + f"{plain.end()}"

    shown = same_on_both(pair, observe)
    assert shown.count("DELETE") == 3, shown
    assert '"second"' in shown


def test_a_watch_from_a_compacted_revision_ends(pair: Pair, tool: str) -> None:
    """A watch from a compacted revision ends with the same text and exit code on both servers."""
    pair.compare(("put gone 1", "put gone 2", "compaction $R+2", "watch gone --rev=$R+1"), tool)


def test_locks_and_elections_have_one_holder(pair: Pair, tool: str) -> None:
    """While one client holds a lock or leads, the next one waits. Observers print each leader."""

    def key(line: str) -> str:
        return re.sub(r"(mutex|office)/[0-9a-f]+", r"\1/KEY", line)

    def observe(session: Session) -> str:
        with Running(session, tool, "lock", "mutex") as holder:
            shown = key(holder.lines(1))
            with Running(session, tool, "lock", "mutex") as waiter:
                shown += f"{holder.end()} " + key(waiter.lines(1)) + f"{waiter.end()} "
        with Running(session, tool, "elect", "office", "first") as leader:
            shown += key(leader.lines(2))
            with (
                Running(session, tool, "elect", "-l", "office") as observer,
                Running(session, tool, "elect", "office", "second") as candidate,
            ):
                shown += key(observer.lines(2)) + f"{leader.end()} "
                shown += key(candidate.lines(2)) + key(observer.lines(2))
                shown += f"{candidate.end()} {observer.end()}"
        shown += run_etcdctl(session.server, "get", "--prefix", "office/").stdout
        return shown

    shown = same_on_both(pair, observe)
    assert shown.startswith("mutex/KEY\n")
    assert shown.count("office/KEY\nsecond\n") == 2


def test_mirrors_work_in_both_directions(pair: Pair) -> None:
    """`etcdctl make-mirror` copies keys, changes and deletions between actcd and etcd in both directions."""
    pair.differ = True
    tool = etcd_tool("etcdctl")
    for origin, copy in ((pair.subject, pair.reference), (pair.reference, pair.subject)):
        name = origin.server.program.name
        run_etcdctl(origin.server, "put", f"{name}/1", "one")
        run_etcdctl(origin.server, "put", f"{name}/2", "two")

        def mirrored(server: Server = copy.server) -> str:
            return run_etcdctl(server, "get", "copy/", "--prefix").stdout

        options = (f"--prefix={name}/", "--dest-prefix=copy/", copy.server.endpoint)
        with Running(origin, tool, "make-mirror", *options) as mirror:
            wait_for(lambda now=mirrored: now() == "copy/1\none\ncopy/2\ntwo\n", CALL_TIMEOUT_S, "the copy")
            run_etcdctl(origin.server, "put", f"{name}/3", "three")
            run_etcdctl(origin.server, "del", f"{name}/1")
            wait_for(lambda now=mirrored: now() == "copy/2\ntwo\ncopy/3\nthree\n", CALL_TIMEOUT_S, "the changes")
            mirror.end()


def test_endpoint_status_shows_leader_term_and_indexes(pair: Pair, tool: str) -> None:
    """`etcdctl endpoint status` prints the leader, the term and the indexes of a healthy single member."""
    server = pair.subject.server
    done = run_etcdctl(server, "endpoint", "status", tool=tool)
    assert done.returncode == 0, done.stderr
    columns = done.stdout.removesuffix("\n").split(", ")
    if is_newest(tool):
        assert re.fullmatch(r"3\.\d+\.0", columns[3]), "the storage version"
        assert columns[-2:] == ["", "false"], "no downgrade is under way"
        columns = [*columns[:3], columns[4], *columns[8:-2]]
    endpoint, member, version, size, leader, learner, term, index, applied, errors = columns
    assert (endpoint, leader, learner, errors) == (server.endpoint, "true", "false", "")
    assert re.fullmatch(r"[0-9a-f]+", member)
    assert re.fullmatch(r"3\.\d+\.\d+", version)
    assert re.fullmatch(r"[\d.]+ [kM]?B", size)
    assert int(term) >= 1
    assert int(index) >= int(applied) >= 1


def test_etcdutl_accepts_a_snapshot(make_server: MakeServer) -> None:
    """A snapshot saved with etcdctl is accepted, counted and restored by etcd's own tool, and etcd runs on it."""
    server = make_server(settings=SHORT_TIMEOUTS)
    for number in range(20):
        run_etcdctl(server, "put", f"s/{number}", "value")
    snapshot = server.directory / "backup.db"
    saved = run_etcdctl(server, "snapshot", "save", str(snapshot))
    assert saved.returncode == 0, saved.stderr
    status = subprocess.run(
        [etcd_tool("etcdutl"), "snapshot", "status", str(snapshot), "-w", "json"],
        capture_output=True,
        text=True,
        check=False,
        timeout=CALL_TIMEOUT_S,
    )
    assert status.returncode == 0, status.stderr
    assert re.search(r'"revision":21\b', status.stdout), status.stdout
    restored = make_server(real_etcd(), {**SHORT_TIMEOUTS, "data-dir": str(server.directory / "unused")})
    restored.kill()
    data_dir = server.directory / "restored"
    config = {key: str(value) for key, value in restored.config().items()}
    done = subprocess.run(
        [
            *(etcd_tool("etcdutl"), "snapshot", "restore", str(snapshot), f"--data-dir={data_dir}"),
            f"--initial-cluster={config['initial-cluster']}",
            f"--initial-advertise-peer-urls={config['initial-advertise-peer-urls']}",
        ],
        capture_output=True,
        text=True,
        check=False,
        timeout=CALL_TIMEOUT_S,
    )
    assert done.returncode == 0, done.stderr
    restored.settings = {**SHORT_TIMEOUTS, "data-dir": str(data_dir)}
    restored.start()
    listed = run_etcdctl(restored, "get", "s/", "--prefix", "--count-only", "--write-out=fields")
    assert '"Count" : 20' in listed.stdout, listed
