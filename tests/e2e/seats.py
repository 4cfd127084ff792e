"""Processes that share a list of members."""

import json
import shutil
import signal
import time
from contextlib import contextmanager
from dataclasses import dataclass, field

from actcd import Client
from actcd.cli.cluster.asking import ask_cluster
from actcd.cli.cluster.showing import status_json
from actcd.config.load import load_file
from actcd.daemon.process.system import THIS_MACHINE
from tests.e2e.client_writer import ClientWriter
from tests.e2e.forked import run_command
from tests.e2e.harness import Server, actcd, wait_for

PATIENCE_S = 120.0
"""Several processes start at once, on a machine that may be busy."""


@dataclass
class Seat(Server):
    """A server whose file has the list, and none of the settings that the list replaces."""

    peer_scheme: str = "http"

    def config(self):
        own = {"name": self.name, "data-dir": str(self.data_dir), "listen-client-urls": f"http://{self.endpoint}"}
        return {**own, "log-level": "info", **self.chosen_settings()}

    def wipe(self):
        self.kill()
        shutil.rmtree(self.data_dir)

    def command(self, *arguments):
        return run_command(["cluster", *arguments, "--config-file", str(self.file)], {})

    def logged(self, text):
        return self.log_path.exists() and text in self.log_path.read_text()

    def wait_for_log(self, text):
        wait_for(lambda: self.logged(text), PATIENCE_S, f"{self.name} logs {text!r}; see {self.log_path}")


@dataclass
class Seats:
    directory: object
    settings: dict = field(default_factory=dict)
    scheme: str = "http"
    by_name: dict = field(default_factory=dict)
    listed: str = ""
    patience_s: float = PATIENCE_S
    pause_s: float = 0.0
    """Between two requests for the status, whose handshakes are costly with TLS."""

    def __getitem__(self, name):
        if name not in self.by_name:
            (self.directory / name).mkdir()
            self.by_name[name] = Seat(
                actcd(), self.directory / name, dict(self.settings), name, peer_scheme=self.scheme
            )
        return self.by_name[name]

    def write_list(self, names, to=None):
        """Give the seats *to*, by default all, a file that lists *names*."""
        members = [f"{name}={self[name].peer_url}" for name in names]
        self.listed = self.listed if to else names
        for seat in [self[name] for name in to] if to else self.by_name.values():
            seat.settings["members"] = members
            seat.file.with_suffix(".new").write_text(json.dumps(seat.config()))
            seat.file.with_suffix(".new").replace(seat.file)

    def launch(self, names):
        for name in names:
            self[name].launch()

    def found(self, names="abc"):
        self.write_list(names)
        self.launch(names)
        return self.complete()

    def status(self):
        """Return what `actcd cluster status -w json` prints, without the cost of a process."""
        config = load_file(str(self[self.listed[0]].file), THIS_MACHINE).config
        return json.loads(status_json(ask_cluster(config)[1]))

    def wait_until(self, condition, what):
        """Return the first status that meets *condition*."""
        seen = []

        def is_met():
            seen.append(self.status())
            return condition(seen[-1]) or time.sleep(self.pause_s)

        try:
            wait_for(is_met, self.patience_s, what)
        except AssertionError as error:
            raise AssertionError(f"{error}: {seen[-1:]}; see {self.directory}") from None
        return seen[-1]

    def complete(self, without=()):
        """Wait until the members are as listed, healthy, and have no id of *without*. Return their ids by name."""

        def is_complete(status):
            return not status["waitingFor"] and not {seat["id"] for seat in status["seats"]} & set(without)

        status = self.wait_until(is_complete, "the cluster is complete")
        return {seat["name"]: seat["id"] for seat in status["seats"]}

    def follower(self):
        return self[next(seat["name"] for seat in self.status()["seats"] if seat["role"] == "voter")]

    def client(self, names=None):
        return Client([self[name].endpoint for name in names or self.listed], timeout=60.0)

    def values(self, name):
        with self.client(name) as client:
            return {each.key: each.value for each in client.range(prefix="")}

    @contextmanager
    def writing(self, names):
        """Write through *names* meanwhile. The context has the acknowledged keys and the errors."""
        with ClientWriter(lambda: names, self.client) as writer:
            yield writer.acknowledged, writer.errors

    def close(self):
        for seat in self.by_name.values():
            if seat.process is not None:
                seat.process.send_signal(signal.SIGKILL)
            seat.close()
