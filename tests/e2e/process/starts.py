"""A member whose whole command line, file and working directory a test chooses."""

import json
import os
import subprocess
from dataclasses import dataclass, field

from actcd import Client
from tests.e2e.harness import ROOT, START_TIMEOUT_S, Server


@dataclass
class Typed(Server):
    """Runs in its directory, with the flags *words*."""

    words: list = field(default_factory=list)

    def addresses(self):
        client_url = f"http://{self.endpoint}"
        peers = dict.fromkeys(("listen-peer-urls", "initial-advertise-peer-urls"), self.peer_url)
        return {"listen-client-urls": client_url, "advertise-client-urls": client_url, **peers}

    def use(self, settings, *flags, **environment):
        """Prepare a start with a file of *settings* and the addresses."""
        self.directory.mkdir(exist_ok=True)
        self.file.write_text(json.dumps({**self.addresses(), **settings}))
        self.words, self.environment = [f"--config-file={self.file}", *flags], environment
        return self

    def arguments(self):
        return self.words

    def _popen(self, *arguments, program=None, **streams):
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("ETCD")}
        environment = {**inherited, "PYTHONPATH": str(ROOT), **self.environment}
        command = (*(program or self.program).command, *arguments)
        return subprocess.Popen(command, cwd=self.directory, env=environment, stdin=subprocess.DEVNULL, **streams)

    def _run(self, *arguments):
        with self.log_path.open("wb") as log:
            return self._popen(*arguments, stdout=log, stderr=log)

    def check(self, *flags, program=None):
        """Return the exit code and the output of `check-config` for the next start."""
        with self._popen("check-config", *flags, *self.words, program=program, stdout=subprocess.PIPE, text=True) as it:
            try:
                output = it.communicate(timeout=START_TIMEOUT_S)[0]
            finally:
                it.kill()
        return it.returncode, output

    def assert_refused(self, *parts):
        """Both `check-config` and a start fail, and name all *parts*."""
        code, output = self.check()
        assert (code, self.launch().wait(START_TIMEOUT_S)) == (1, 1), output
        for part in map(str, parts):
            assert (part in output, part in self.log_tail()) == (True, True), (output, self.log_tail())

    def value(self, new=None):
        """Check, start and stop it. Return the value of its key, which becomes *new* if that is given."""
        assert self.check()[0] == 0
        self.start()
        with Client(self.endpoint, timeout=START_TIMEOUT_S) as client:
            found = client.get("key")
            if new:
                client.put("key", new)
        self.stop()
        return found and found.text
