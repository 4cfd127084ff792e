"""Compares the verdicts of actcd and Go on certificate chains, in handshakes. The exit code is 1 if any differ.

peer.go shows each chain as a client and as a server. Odd seeds use TLS 1.2, and even ones TLS 1.3.
"""

import argparse
import base64
import json
import socket
import ssl
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

import structlog

from actcd.net.tls.context import ClientTls, ServerTls, TlsConfigurationError, TlsFiles
from tests.fuzz.chains.generator import Generator, straight
from tests.fuzz.chains.known import ACCEPTED, REFUSED
from tests.support.pki import Authority

VERSIONS = (ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.TLSv1_2)
TIMEOUT_S = 60


def is_documented(refusal, case, version):
    """Whether docs/reference/security.md lists this refusal of a chain that Go accepts."""
    if version is ssl.TLSVersion.TLSv1_2 and refusal.startswith(("[SSL: BAD_ECC_CERT]", "[SSL: WRONG_CURVE]")):
        return True
    is_by_openssl = refusal.startswith("[SSL: CERTIFICATE_VERIFY_FAILED]")
    if is_by_openssl and case.is_intricate and len(case.shown) > 1:
        return True
    if refusal.endswith("invalid type of a value in the subject or issuer"):
        return case.is_malformed
    return case.is_malformed and "certificate: x509: " not in refusal  # net/tls/syntax.py must agree with Go


def refusal_of_actcd(files, use, host, connection):
    """Return why the handshake fails; empty if it succeeds."""
    incoming, outgoing, log = ssl.MemoryBIO(), ssl.MemoryBIO(), structlog.get_logger()
    try:
        if use == "client":
            session = ServerTls(files, log).context().wrap_bio(incoming, outgoing, server_side=True)
        else:
            client = ClientTls(TlsFiles(trusted_ca=files.trusted_ca), log)
            session = client.context().wrap_bio(incoming, outgoing, server_hostname=host)
        while True:
            try:
                session.do_handshake()
            except ssl.SSLWantReadError:
                connection.sendall(outgoing.read())
                if not incoming.write(connection.recv(65536)):
                    incoming.write_eof()
            else:
                return ""
    except (ssl.SSLError, ConnectionError, TlsConfigurationError) as error:
        return str(error)


class Comparison:
    def __init__(self, peer, listener, files):
        self.peer, self.listener, self.files = peer, listener, files
        self.counts = Counter()

    def faults(self, case, version, expected=None):
        """Yield the differences, for the chain as a client's and as a server's."""
        self.files.trusted_ca.write_text("".join(map(ssl.DER_cert_to_PEM_cert, case.trusted)))
        for use in ("client", "server"):
            trial = case._asdict() | {"use": use, "version": version}
            line = json.dumps(trial, default=lambda data: base64.b64encode(data).decode())
            print(line, file=self.peer.stdin, flush=True)
            with self.listener.accept()[0] as connection:
                try:
                    ours = refusal_of_actcd(self.files, use, case.host, connection)
                except Exception as error:  # noqa: BLE001 - reported
                    ours = repr(error)
                    yield f"{use}: actcd raises {ours}"
            go = json.loads(self.peer.stdout.readline())
            theirs = go["Refusal"]
            if expected is not None and expected == bool(theirs):
                yield f"{use}: Go's verdict is not that of known.py: {theirs or 'accepted'}"
            elif bool(ours) == bool(theirs):
                self.counts["refused" if ours else "accepted"] += 1
            elif theirs:
                yield f"{use}: only Go refuses: {theirs}"
            elif go["IsPoolDamaged"] and ours.startswith("cannot read the trusted authorities"):
                self.counts["refused"] += 1  # etcd does not start with such a file either
            elif is_documented(ours, case, version):
                self.counts["refused only by actcd, as documented"] += 1
            else:
                yield f"{use}: only actcd refuses: {ours}"

    def run(self, seeds):
        failed_count = 0
        for expected, table in ((True, ACCEPTED), (False, REFUSED)):
            for title, changes in table.items():
                if faults := [
                    each for version in VERSIONS for each in self.faults(straight(*changes), version, expected)
                ]:
                    failed_count += 1
                    print(title, *dict.fromkeys(faults), sep="\n  ", flush=True)
        for seed in seeds:
            case = Generator(seed).case()
            if faults := list(self.faults(case, VERSIONS[seed % 2])):
                failed_count += 1
                print(f"seed {seed}: {'; '.join(case.story)}", *faults, sep="\n  ")
                print(f"replay: make fuzz-chains SEED={seed}", flush=True)
        verdicts = ", ".join(f"{count} {verdict}" for verdict, count in sorted(self.counts.items()))
        print(f"chains: seeds {seeds[0]} to {seeds[-1]}, {failed_count} failed; handshakes: {verdicts}")
        return 1 if failed_count else 0


def main():
    parser = argparse.ArgumentParser("python -m tests.fuzz.chains", description=__doc__)
    parser.add_argument("peer", help="the program that peer.go was compiled to")
    parser.add_argument("first", type=int, help="the first seed")
    parser.add_argument("count", type=int, help="the number of seeds")
    arguments = parser.parse_args()
    socket.setdefaulttimeout(TIMEOUT_S)
    with tempfile.TemporaryDirectory() as folder, socket.create_server(("127.0.0.1", 0)) as listener:
        own = Authority(Path(folder)).issue("server")
        files = TlsFiles(own.pem, own.key, trusted_ca=Path(folder, "trusted.pem"))
        command = [arguments.peer, str(listener.getsockname()[1]), own.pem, own.key]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as peer:
            return Comparison(peer, listener, files).run(range(arguments.first, arguments.first + arguments.count))


if __name__ == "__main__":
    sys.exit(main())
