"""Rows that measure a member with extensions."""

from base64 import b64encode
from collections.abc import Iterator, Mapping
from contextlib import suppress
from http.client import parse_headers
from socketserver import StreamRequestHandler, TCPServer
from threading import Thread
from typing import Final

from actcd.proto import rpc_pb2 as pb
from tools.bench.breadth.data import END, PREFIX, puts
from tools.bench.breadth.endpoint import poll
from tools.bench.breadth.lab import Lab
from tools.bench.breadth.verdicts import Figure

PUT: Final = pb.PutRequest(key=PREFIX + b"k", value=b'{"port": 80}')
SCHEMA: Final = {"type": "object", "required": ["port"], "properties": {"port": {"type": "integer"}}}


def _with(lab: Lab, actor: str, options: Mapping[str, object] | None = None) -> Mapping[str, object]:
    return {"extensions": [{"actor": actor, "options": options or {}}]} if lab.is_ours else {}


def pages(lab: Lab) -> Iterator[Figure]:
    """The baselines are etcd's JSON gateway, and etcd without a guard."""
    member, n = lab.filled(_with(lab, "tools.bench.breadth.sample:Sample")), lab.n
    put, txn = (
        puts([b"guarded/k"], 256)[0].request_put,
        pb.TxnRequest(success=puts(lab.data.keys(100, b"guarded/"), 50)),
    )
    yield Figure("n/5 guarded puts", member.cost_ms(member.repeat, "KV/Put", put, n // 5))
    yield Figure("n/100 guarded txns of 100 puts", member.cost_ms(member.repeat, "KV/Txn", txn, n // 100))
    reading, listing = ("/read", "/list") if lab.is_ours else ("/v3/kv/range", "/v3/kv/range")
    get = {"key": put.key}
    yield Figure("n/10 pages that get a key", member.cost_ms(member.repeat_json, reading, get, n // 10, 8))
    yield Figure("n/100 of them, a connection each", member.cost_ms(member.post, reading, get, n // 100))
    yield Figure("a page that lists n keys", member.cost_ms(member.post, listing, {"key": PREFIX, "range_end": END}))


def audit_and_schemas(lab: Lab) -> Iterator[Figure]:
    """The baseline is etcd with the same requests."""
    count = lab.n // 10
    member = lab.member(_with(lab, "actcd.extensions.audit:AuditActor", {"path": str(lab.folder() / "audit")}))
    member.settle()
    yield Figure("n/10 audited puts", member.settled_ms(member.repeat, "KV/Put", PUT, count))
    yield Figure("n/10 audited gets", member.settled_ms(member.repeat, "KV/Range", pb.RangeRequest(key=PUT.key), count))
    member = lab.member(
        _with(lab, "actcd.extensions.schemas:SchemaActor", {"prefix": PREFIX.decode(), "schema": SCHEMA})
    )
    member.settle()
    yield Figure("n/10 puts with a schema", member.settled_ms(member.repeat, "KV/Put", PUT, count))


def webhook(lab: Lab) -> Iterator[Figure]:
    """The baseline is etcd with the same puts, and a watch of its JSON gateway."""
    count, secret, bodies = lab.n // 10, lab.folder() / "secret", list[bytes]()
    secret.write_bytes(b"whsec_" + b64encode(bytes(32)))

    class Receiver(StreamRequestHandler):
        def handle(self) -> None:
            with suppress(ConnectionError):  # the member is killed at the end
                while self.rfile.readline():
                    bodies.append(self.rfile.read(int(parse_headers(self.rfile)["content-length"])))
                    self.wfile.write(b"HTTP/1.1 204 No Content\r\n\r\n")

    with TCPServer(("127.0.0.1", 0), Receiver) as receiver:
        options = {"prefix": PREFIX.decode(), "url": f"http://127.0.0.1:{receiver.server_address[1]}/"}
        member = lab.member(
            _with(lab, "actcd.extensions.webhook:WebhookActor", {**options, "secret-file": str(secret)})
        )
        if lab.is_ours:
            Thread(target=receiver.handle_request, daemon=True).start()
            poll(lambda: bodies)  # the present keys come first
        member.settle()

        def deliver() -> None:
            member.repeat("KV/Put", PUT, count)
            if lab.is_ours:
                poll(lambda: len(bodies) > count)
            else:
                member.replay_as_json(PREFIX, count)

        yield Figure("n/10 puts and their deliveries", member.settled_ms(deliver))


ROWS: Final = (pages, audit_and_schemas, webhook)
