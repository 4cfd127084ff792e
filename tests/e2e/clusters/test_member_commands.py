"""`etcdctl member` prints the same for a member of actcd and one of etcd, whatever the command is."""

import re
from pathlib import Path

import pytest

from tests.e2e.harness import Server, actcd, real_etcd, run_etcdctl, running

pytestmark = pytest.mark.e2e

MINE, LEARNER, PEER_URL, OTHER = "MINE", "LEARNER", "PEER_URL", "http://127.0.0.1:1"
COMMANDS = (
    "add a --peer-urls=PEER_URL",
    "add a --peer-urls=http://127.0.0.1:1/path",
    "remove 1234",
    f"update 1234 --peer-urls={OTHER}",
    "promote 1234",
    "promote MINE",
    "remove MINE",
    f"add l --learner --peer-urls={OTHER}",
    "add l --learner --peer-urls=http://127.0.0.1:2",
    "promote LEARNER",
    "update LEARNER --peer-urls=PEER_URL",
    "remove MINE",
    "list",
    # Here etcd 3.5.1 forgets that it is a learner (later versions do not), so no command follows that would show it.
    "update LEARNER --peer-urls=http://127.0.0.1:3",
    "remove LEARNER",
    "remove LEARNER",
    # Not the earlier address: within the same second it would give the id that was removed.
    "add l --learner --peer-urls=http://127.0.0.1:4",
    "list",
)
"""The order matters: a learner is added, changed and removed, with invalid commands in between."""

_ERROR = re.compile(r'"error":"([^"]*)"|^(Error: .*)$', re.MULTILINE)
_ID = re.compile(r" *\b[0-9a-f]{12,16}\b")
"""Includes the padding of a short id."""


def told(server: Server) -> list[tuple[str, int, list[str], str]]:
    """The output of each command, without the values that differ between servers."""
    peer_url = f"http://127.0.0.1:{server.peer_port}"
    ids = {PEER_URL: peer_url, MINE: "", LEARNER: ""}
    found = []
    for command in COMMANDS:
        for line in run_etcdctl(server, "member", "list").stdout.splitlines():
            ids[LEARNER if "unstarted" in line else MINE] = line.split(",")[0]
        words = [re.sub("|".join(ids), lambda match: ids[match[0]], word) for word in command.split()]
        done = run_etcdctl(server, "member", *words)
        output = done.stdout
        for name, text in (("ENDPOINT", server.endpoint), ("PEER", peer_url)):
            output = output.replace(text, name)
        # Ids are hashes that include the time, so their order is random.
        lines = (
            sorted(_ID.sub("ID", output).splitlines()) if command == "list" else _ID.sub("ID", output).splitlines()[:1]
        )
        errors = [first or second for first, second in _ERROR.findall(done.stderr)]
        found.append((command, done.returncode, errors, "\n".join(lines)))
    return found


@pytest.mark.extended
def test_every_error_equals_etcds(tmp_path: Path) -> None:
    """Every error and every success message equals etcd's. Operators and their scripts rely on these texts."""
    with running(Server(real_etcd(), tmp_path / "etcd")) as reference:
        expected = told(reference)
    with running(Server(actcd(), tmp_path / "actcd")) as server:
        found = told(server)
    assert found == expected
    refusals = {error for _, _, errors, _ in expected for error in errors if error.startswith("Error: etcdserver")}
    assert len(refusals) >= 6, refusals
