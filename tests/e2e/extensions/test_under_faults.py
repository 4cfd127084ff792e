"""A schema, a webhook and the mirror of examples/ under faults, edits and restores: `make nemesis-extensions`."""

import json
import os
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from itertools import count
from random import Random
from threading import Event

import pytest

from actcd.client import Client, Delete, EtcdError, Key, Put
from tests.e2e.cluster import Cluster
from tests.e2e.extensions.helpers import WAIT_S, receiving
from tests.e2e.harness import CONFIG_FILE_NAME, Server, actcd, on_threads, running, wait_for
from tests.nemesis.clients import Workload
from tests.nemesis.faults import Nemesis
from tests.nemesis.run import SETTINGS

pytestmark = [pytest.mark.e2e, pytest.mark.extended]

SECONDS = 60 * float(os.environ.get("ACTCD_NEMESIS_MINUTES", "1"))
SEED = int(os.environ.get("ACTCD_NEMESIS_SEED") or 1)
PREFIX, LAST = "/shop/", "/shop/last"
THINK_S = 0.1


def write(member, ended):
    """Write right and wrong values at *member*. Return the acknowledged revisions, and the number of refusals."""
    random, revisions, refused_count = Random(f"{SEED} {member.name}"), set(), 0
    with Client(member.endpoint, timeout=2) as client:
        for number in count():
            if ended.wait(THINK_S):
                break
            key, other = (f"{PREFIX}{each}" for each in random.sample(range(100), 2))
            value = json.dumps(random.choice([number, number, "wrong"]))
            try:
                if random.random() < 0.5:
                    revisions.add(client.put(key, value))
                else:
                    done = client.txn(
                        when=[Key(other).is_missing], then=[Put(other, 0)], otherwise=[Delete(other), Put(key, value)]
                    )
                    revisions.add(done.revision)
            except EtcdError as error:
                refused_count += " refuses /shop/" in str(error)
    return revisions, refused_count


def schema_entry(prefix, schema):
    return {"actor": "actcd.extensions.schemas:SchemaActor", "options": {"prefix": prefix, "schema": schema}}


def edit(members, ended):
    """Insert, change and remove schemas around that of PREFIX, which changes, too. Return the number of edits."""
    random = Random(SEED)
    number = 0
    while not ended.wait(0.6):
        number += 1
        member = random.choice(members)
        entries = [schema_entry(f"/other/{each}/", {}) for each in random.sample(range(5), random.randrange(3))]
        entries += [schema_entry(PREFIX, {"type": "integer", "title": str(number)}), *member.settings["extensions"][1:]]
        (member.directory / "edited").write_text(json.dumps({**member.config(), "extensions": entries}))
        (member.directory / "edited").replace(member.directory / CONFIG_FILE_NAME)
    return number


def restore(members, snapshot, copy):
    """Restore by hand, with the same names and URLs, so that the cluster gets the same id."""
    for member in members:
        member.kill()
        shutil.rmtree(member.data_dir)
        names = ("name", "data-dir", "initial-cluster", "initial-advertise-peer-urls")
        flags = (f"--{name}={member.config()[name]}" for name in names)
        run("snapshot", "restore", snapshot, "--bump-revision=1000000000", *flags)
    copy.delete("/fence")  # the mirror's step for a restore of its source. A running mirror could write it again
    for member in members:
        member.launch()
    for member in members:
        member.wait_until_ready(WAIT_S)


def run(*words):
    subprocess.run([*actcd().command, *words], check=True, timeout=WAIT_S)


def known_to(receiver):
    """Return the keys of a receiver that ignores repeated ids."""
    keys = {}
    for message in {each["id"]: each for each in receiver.accepted.copy()}.values():
        keys = {} if message["type"] == "keys.reloaded" else keys
        keys |= {change["key"]: change.get("value") for change in message["data"]["changes"]}
    return {key: value.encode() for key, value in keys.items() if value is not None}


def record(watch):
    """Return the changes by revision, in the webhook's format, up to the key LAST."""
    seen = {}
    for event in watch:
        change = {"type": "delete"} if event.is_delete else {"type": "put", "value": event.text}
        seen.setdefault(event.revision, []).append({**change, "key": event.key})
        if event.key == LAST:
            break
    return seen


def contents(client):
    return {item.key: item.value for item in client.range(prefix=PREFIX)}


@pytest.mark.timeout(2 * SECONDS + 300)
def test_no_change_is_missed_and_no_refused_value_is_seen(tmp_path):
    with ExitStack() as stack:
        receiver = stack.enter_context(receiving(tmp_path, PREFIX))
        random, ended = Random(SEED), Event()
        receiver.status = lambda: 500 if random.random() < 0.02 else 200
        target = stack.enter_context(running(Server(actcd(), tmp_path / "target")))
        extensions = [
            schema_entry(PREFIX, {"type": "integer"}),
            {
                "actor": "examples.extensions.mirror:Mirror",
                "options": {"prefix": PREFIX, "to": [target.endpoint], "fence": "/fence"},
            },
            receiver.entry,
        ]
        programs = [actcd(), on_threads(), actcd()]
        cluster = stack.enter_context(closing(Cluster(tmp_path, programs, {**SETTINGS, "extensions": extensions})))
        cluster.found(3)
        assert all(map(cluster.member_id, cluster.members))
        threads = stack.enter_context(ThreadPoolExecutor(7))
        stack.callback(ended.set)
        copy, *clients = (
            stack.enter_context(Client(each.endpoint, timeout=WAIT_S)) for each in (target, *cluster.members)
        )
        wait_for(lambda: clients[0].count(prefix="/actcd/cursors/") == 2, WAIT_S, "both follow the prefix")
        watchers = [threads.submit(record, client.watch(prefix=PREFIX)) for client in clients]
        writers = [threads.submit(write, member, ended) for member in cluster.members]
        nemesis = Nemesis(cluster, None, Workload(SEED, cluster.members, THINK_S), print)
        editor = threads.submit(edit, cluster.members, ended)
        nemesis.run(SECONDS / 2)
        run("--endpoints", cluster.leader().endpoint, "snapshot", "save", tmp_path / "backup.db")
        nemesis.run(SECONDS / 2)
        ended.set()
        revisions, refusals = zip(*(writer.result() for writer in writers), strict=True)
        cluster.wait_until_equal(WAIT_S + SECONDS)
        last = clients[0].put(LAST, 0)

        truth, *others = (watcher.result(WAIT_S) for watcher in watchers)
        assert others == [truth, truth]
        assert truth.keys() >= set().union(*revisions)
        assert min(len(truth), sum(refusals)) > 20, "a run without traffic shows nothing"
        assert "wrong" not in json.dumps(truth)
        wait_for(lambda: any(each["data"]["revision"] == last for each in receiver.accepted), WAIT_S, "the last hook")
        first_arrivals = {each["id"]: each["data"] for each in receiver.accepted if each["type"] == "keys.changed"}
        assert [(each["revision"], each["changes"]) for each in first_arrivals.values()] == list(truth.items())
        wait_for(lambda: contents(copy) == contents(clients[0]), WAIT_S, "the mirror equals its source")

        edits_count = editor.result()
        for _ in range(2):  # the second time, the same change has the same revision
            restore(cluster.members, tmp_path / "backup.db", copy)
            assert LAST not in contents(clients[0])
            wait_for(lambda: known_to(receiver) == contents(clients[0]), WAIT_S, "the receiver is rolled back")
            clients[0].put(LAST, 0)
            wait_for(lambda: known_to(receiver) == contents(clients[0]), WAIT_S, "a new change arrives")
            wait_for(lambda: contents(copy) == contents(clients[0]), WAIT_S, "the mirror follows the restore")
        assert not any("extension-crashed" in member.log_path.read_text() for member in cluster.members)
        print(
            f"{nemesis.faults_count} faults, {len(truth)} revisions, {len(receiver.accepted)} hooks,",
            f"{sum(refusals)} refusals, {edits_count} edits, 2 restores",
        )


@pytest.mark.parametrize("program", [actcd, on_threads])
def test_no_wrong_value_passes_and_no_right_one_fails_while_entries_move(program, tmp_path):
    def hammer(value):
        results = set()
        while not ended.is_set():
            try:
                client.put(f"{PREFIX}a", value)
                results.add("accepted")
            except EtcdError as error:
                results.add("refused" if " refuses " in str(error) else str(error))
        return results

    def entries(number):
        others = [schema_entry("/other/", {})] * (number % 2)
        own = schema_entry(PREFIX, {"type": "integer", "title": str(number)})
        return [*others, {**own, "guard": {"timeout": "60s"}}]

    def reloads_count():
        return server.log_path.read_text().count('"changed":["extensions"]')

    ended = Event()
    with (
        running(Server(program(), tmp_path, {"extensions": entries(0), "log-level": "info"})) as server,
        Client(server.endpoint, timeout=WAIT_S) as client,
        ThreadPoolExecutor(20) as threads,
    ):
        results = threads.map(hammer, ["1", '"wrong"'] * 10)
        try:
            for number in range(1, 21):
                (tmp_path / CONFIG_FILE_NAME).write_text(json.dumps({**server.config(), "extensions": entries(number)}))
                server.process.send_signal(signal.SIGHUP)
                wait_for(lambda number=number: reloads_count() == number, WAIT_S, "the file is reloaded")
        finally:
            ended.set()
        assert list(results) == [{"accepted"}, {"refused"}] * 10
