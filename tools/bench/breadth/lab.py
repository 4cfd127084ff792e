"""The servers, commands and files of one run of a row. All end with the run."""

import os
import subprocess
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Final

from tests.e2e import releases
from tests.e2e.grpc_proxies import proxy_of, proxying
from tests.e2e.harness import ACTCD, LONG_TIMEOUTS, Server, actcd
from tools.bench import report
from tools.bench.breadth.data import Data
from tools.bench.breadth.endpoint import TIMEOUT_S, Endpoint
from tools.bench.breadth.verdicts import Figure
from tools.bench.processor_time import children_s

SETTINGS: Final = {"log-level": "error", "quota-backend-bytes": 8 << 30}

type Words = list[object]
type Row = Callable[[Lab], Iterator[Figure]]
"""Yields the same figures for both programs. Its docstring names the baseline where etcd lacks the feature."""


class Lab:
    def __init__(self, data: Data, directory: Path, stack: ExitStack, *, is_ours: bool) -> None:
        self.data = data
        self.n = data.n
        self.is_ours = is_ours
        """Whether this run measures actcd, and not etcd or another baseline."""
        self._directory = directory
        self._stack = stack

    def folder(self) -> Path:
        return Path(tempfile.mkdtemp(dir=self._directory))

    def server(self, settings: Mapping[str, object] | None = None, *, is_etcd: bool = False) -> Server:
        """Return a member of the measured program, or else of etcd, that has not started."""
        program = actcd() if self.is_ours and not is_etcd else releases.etcd()
        return self._stack.enter_context(closing(Server(program, self.folder(), {**SETTINGS, **(settings or {})})))

    def member(self, settings: Mapping[str, object] | None = None, *, is_etcd: bool = False) -> Endpoint:
        server = self.server(settings, is_etcd=is_etcd)
        server.start()
        return self.connect(server)

    def filled(self, settings: Mapping[str, object] | None = None, *, is_etcd: bool = False) -> Endpoint:
        """Return an idle member with n keys."""
        member = self.member(settings, is_etcd=is_etcd)
        member.write(self.data.puts(self.n))
        member.settle()
        return member

    def proxy(self, command: str, member: Endpoint) -> Endpoint:
        """Return the measured program's `grpc-proxy` or `gateway` in front of *member*."""
        folder = self.folder()
        flags = [f"--data-dir={folder}"] if command == "grpc-proxy" else []
        program = proxy_of(actcd() if self.is_ours else releases.etcd(), command)
        proxy = self.connect(self._stack.enter_context(proxying(program, folder, [member.server], *flags)))
        proxy.revision()
        return proxy

    def connect(self, server: Server) -> Endpoint:
        endpoint = Endpoint(server)
        self._stack.callback(endpoint.channel.close)
        return endpoint

    def ctl(self, member: Endpoint, *words: object) -> Words:
        """Return a command of etcdctl, or the same of actcd."""
        return [*(ACTCD if self.is_ours else [releases.tool("etcdctl")]), f"--endpoints={member.address}", *words]

    def utl(self, *words: object) -> Words:
        """Return a command of etcdutl, or the same of actcd."""
        return [*(ACTCD if self.is_ours else [releases.tool("etcdutl")]), *words]

    def spawn(self, command: Words, stdout: int = subprocess.DEVNULL) -> subprocess.Popen[bytes]:
        words = list(map(str, command))
        process = subprocess.Popen(words, env=_environment({}), stdout=stdout, stderr=subprocess.DEVNULL)
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        return process


@contextmanager
def laboratory(data: Data, *, is_ours: bool) -> Iterator[Lab]:
    with tempfile.TemporaryDirectory(dir=report.RESULTS_DIRECTORY) as directory, ExitStack() as stack:
        yield Lab(data, Path(directory).resolve(), stack, is_ours=is_ours)


def command_ms(command: Words, stdin: bytes = b"", environment: Mapping[str, str] | None = None) -> float:
    """Return the processor time of *command* and its children. Exits if it fails."""
    before_s, words = children_s(), list(map(str, command))
    done = subprocess.run(
        words,
        input=stdin,
        env=_environment(environment or {}),
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        timeout=5 * TIMEOUT_S,
        check=False,
    )
    if done.returncode:
        raise SystemExit(f"{' '.join(words)} has failed: {done.stderr.decode(errors='replace')[-1000:]}")
    return (children_s() - before_s) * 1000


def _environment(added: Mapping[str, str]) -> dict[str, str]:
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("ETCD")}
    return {**inherited, **LONG_TIMEOUTS, **added}
