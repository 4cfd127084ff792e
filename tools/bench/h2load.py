"""Load from h2load, which is fast enough to saturate either server.

Writes the request file (five bytes of gRPC prefix, then the message), runs h2load and parses its report.  h2load counts
any HTTP 200 as a success, including gRPC errors.  So each run checks that every response had a body, and the rows
verify the store afterwards.
"""

import re
import shutil
import statistics
import struct
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from google.protobuf.message import Message

WARM_UP_MS: Final = 500
RUN_TIMEOUT_S: Final = 120.0


@dataclass(frozen=True)
class Clients:
    """The concurrency of a load: *streams* requests on each of *connections*."""

    connections: int
    streams: int
    warm_up: tuple[str, ...] = (f"--warm-up-time={WARM_UP_MS}ms",)
    """The options of h2load for the time before the measurement."""

    @property
    def count(self) -> int:
        """Total number of requests in flight."""
        return self.connections * self.streams


CLIENTS: Final = {1: Clients(1, 1), 10: Clients(1, 10), 100: Clients(10, 10), 1000: Clients(100, 10)}


@dataclass(frozen=True)
class Run:
    """The figures of one run of h2load."""

    requests_per_s: float
    done_count: int
    latency_ms_median: float
    latency_ms_p99: float
    latency_ms_max: float


def require() -> str:
    """Return the path of h2load.  Exits with installation advice if it is missing."""
    path = shutil.which("h2load")
    if path is None:
        raise SystemExit("h2load is missing: install Debian's nghttp2-client (or nghttp2 elsewhere)")
    return path


def run(
    endpoint: str,
    method: str,
    request: Message,
    clients: Clients,
    seconds: float,
    directory: Path,
    *,
    scheme: str = "http",
) -> Run:
    """Send *request* to *method* repeatedly for *seconds*.  Exits if any call fails."""
    log_path = directory / "h2load.log"
    log_path.unlink(missing_ok=True)
    options = [f"--duration={seconds * 1000:.0f}ms", *clients.warm_up, f"--log-file={log_path}"]
    done_count = call(f"{scheme}://{endpoint}", method, request, clients, options, directory, seconds)
    latencies_ms = sorted(int(line.split()[2]) / 1000 for line in log_path.read_text().splitlines())
    return Run(
        requests_per_s=done_count / seconds,
        done_count=done_count,
        latency_ms_median=statistics.median(latencies_ms),
        latency_ms_p99=latencies_ms[int(len(latencies_ms) * 0.99)],
        latency_ms_max=latencies_ms[-1],
    )


def call(
    url: str, method: str, request: Message, clients: Clients, options: list[str], directory: Path, seconds: float = 0.0
) -> int:
    """Like post(), for a gRPC *method* of the server at *url*."""
    message = request.SerializeToString()
    options = [
        *options,
        f"--clients={clients.connections}",
        f"--max-concurrent-streams={clients.streams}",
        "--header=content-type: application/grpc",
        "--header=te: trailers",
    ]
    body = b"\x00" + struct.pack(">I", len(message)) + message
    return post(f"{url}/etcdserverpb.{method}", body, options, directory, seconds)


def post(url: str, body: bytes, options: list[str], directory: Path, seconds: float = 0.0) -> int:
    """Send *body* to *url* as often as h2load's *options* say, and return that number.  Exits if any request fails.

    *seconds* is their duration, if they have one.
    """
    body_path = directory / "request.bin"
    body_path.write_bytes(body)
    command = [require(), f"--data={body_path}", *options, url]
    done = subprocess.run(command, capture_output=True, text=True, timeout=RUN_TIMEOUT_S + seconds, check=False)
    report = done.stdout
    counts = re.search(r"requests: .* (\d+) done, (\d+) succeeded, (\d+) failed, (\d+) errored, (\d+) timeout", report)
    data_bytes = re.search(r"\((\d+)\) data", report)
    if done.returncode != 0 or counts is None or data_bytes is None:
        raise SystemExit(f"h2load failed on {url} with the code {done.returncode}:\n{report}\n{done.stderr}")
    done_count, succeeded_count, *bad_counts = (int(count) for count in counts.groups())
    if done_count == 0 or any(bad_counts) or succeeded_count != done_count:
        raise SystemExit(f"{url}: {done_count} done, {succeeded_count} succeeded:\n{report}")
    # A gRPC error is an answer without data; an OK one carries at least the prefix and a header.
    if int(data_bytes[1]) < done_count * 6:
        raise SystemExit(f"{url}: {done_count} answers had only {data_bytes[1]} bytes of data:\n{report}")
    return done_count
