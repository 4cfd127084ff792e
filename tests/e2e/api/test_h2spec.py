"""h2spec's strict run fails only in the cases that docs/internals/http2.md explains."""

import re
import socket
import subprocess
from collections import Counter
from contextlib import closing
from xml.etree import ElementTree as ET

import pytest

from actcd.net.http2 import frames
from actcd.net.http2.grpc_framing import prefixed
from actcd.net.http2.headers import encode_literal
from tests.e2e import releases
from tests.e2e.harness import ROOT, Server, actcd, reserve_port, running
from tests.support.pki import Authority

pytestmark = [pytest.mark.e2e, pytest.mark.reference]

H2SPEC = ROOT / "build/h2spec/h2spec"
EXPLAINED = set(re.findall(r"`((?:http2|hpack)/[\d./]+)`", (ROOT / "docs/internals/http2.md").read_text()))
TIMEOUT_S = 5
"""How long h2spec waits for each frame. Five of the explained cases take that long."""


def unpassed_in(report):
    """Return the failed and skipped cases, by the names of h2spec's command line."""
    counts, found = Counter(), {}
    for case in ET.parse(report).iter("testcase"):
        section = case.get("package")
        counts[section] += 1
        if len(case):
            found[f"{section}/{counts[section]}"] = case[0].text
    assert counts.total() == 146
    return found


@pytest.mark.skipif(not H2SPEC.exists(), reason=f"no {H2SPEC}: make test-reference")
@pytest.mark.parametrize("scheme", ["http", "https"])
def test_only_the_explained_cases_fail(tmp_path, scheme):
    issued, server = Authority(tmp_path).issue("member"), Server(actcd(), tmp_path / "member")
    with closing(reserve_port()) as reservation:
        port, report = reservation.getsockname()[1], tmp_path / "report.xml"
        server.settings = {
            "listen-client-urls": f"http://{server.endpoint},{scheme}://127.0.0.1:{port}",
            "client-transport-security": {"cert-file": str(issued.pem), "key-file": str(issued.key)},
            "max-concurrent-streams": 100,  # without a limit, a case is skipped
        }
        flags = ["--strict", "--host=127.0.0.1", f"--port={port}", "--path=/version", f"--timeout={TIMEOUT_S}"]
        flags += ["--tls", "--insecure"] if scheme == "https" else []
        with running(server):
            subprocess.run([H2SPEC, *flags, f"--junit-report={report}"], capture_output=True, check=False, timeout=600)
    unpassed = unpassed_in(report)
    assert unpassed.keys() == EXPLAINED, unpassed


def _request(**changes):
    fields = {":method": "POST", ":scheme": "http", ":path": "/etcdserverpb.KV/Range", ":authority": "store"}
    fields |= {"content-type": "application/grpc", "te": "trailers", **changes}
    return b"".join(encode_literal(name.encode(), value.encode()) for name, value in fields.items() if value)


def _headers(block, flags=0):
    return frames.frame(frames.HEADERS, frames.END_HEADERS | flags, 1, block)


ON_ITSELF = b"\0\0\0\1\0"
BEGINNINGS = {
    "http2/5.1/1": frames.frame(frames.DATA, 0, 9, b"x") + _headers(_request()),
    "http2/5.1/2": frames.reset_frame(9, 8) + _headers(_request()),
    "http2/5.1/3": frames.window_update_frame(9, 1) + _headers(_request()),
    "http2/5.3.1/1": _headers(ON_ITSELF + _request(), frames.PRIORITIZED),
    "http2/5.3.1/2": frames.frame(frames.PRIORITY, 0, 1, ON_ITSELF) + _headers(_request()),
    "http2/8.1.2.2/2": _headers(_request(te="gzip")),
    "http2/8.1.2.3/3": _headers(_request(**{":scheme": ""})),
    "hpack/6.3/1": _headers(b"\x21" + _request()),
}
"""The beginning of a call, with the input of an explained case."""


@pytest.mark.parametrize("program", [actcd, releases.etcd])
def test_etcd_also_serves_calls_with_the_explained_input(make_server, program):
    def is_served(beginning):
        with socket.create_connection(("127.0.0.1", port), 40) as link, link.makefile("rb") as reader:
            request = frames.frame(frames.DATA, frames.END_STREAM, 1, prefixed(b"\n\1a"))
            link.sendall(frames.PREFACE + frames.settings_frame({}) + frames.SETTINGS_ACK + beginning + request)
            while (head := reader.read(9)) and head[3] not in {frames.DATA, frames.RST_STREAM, frames.GOAWAY}:
                reader.read(int.from_bytes(head[:3]))
            return head[3:4] == bytes([frames.DATA])

    port = make_server(program()).client_port
    assert [case for case, beginning in BEGINNINGS.items() if not is_served(beginning)] == []
