"""Invalid input to every RPC and every route: actcd and etcd 3.5.1 return the same codes and texts.

Seeded: a failure names its seed, ACTCD_SEEDS=<seed> repeats it, and `make fuzz` runs many new ones. EXCEPTIONS lists
where later rules win, and where the servers describe malformed bytes in different words.
"""

import json
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random
from typing import Any, Final

import pytest
from google.protobuf.descriptor import Descriptor
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet

from actcd.proto import descriptor_pool, rpc_pb2
from actcd.services.gateway.handler import PATHS
from tests.e2e.bad_callers import (
    CHANGES_MEMBERS,
    METHODS,
    QUICK,
    UNREADABLE,
    WAITS_FOR_EVER,
    Caller,
    Page,
    alive,
    ask,
    comparable,
    message_in,
)
from tests.e2e.bad_requests import BadBytes, BadJson, is_harmless
from tests.e2e.differential import seeds
from tests.e2e.harness import Server, actcd, real_etcd, running
from tests.e2e.robustness.verdicts import (
    PATIENT_ENDS,
    REFUSED_SINCE_3_7,
    STREAM_ENDS,
    agree,
    comparable_page,
    pages_agree,
)

pytestmark = pytest.mark.e2e

CALLS_PER_SEED: Final = 200
PAGES_PER_SEED: Final = 200
LENGTHS: Final = (9_000, 70_000, 1_000_000)
"""Lengths of headers up to Go's limit. test_http_like_etcd.py goes beyond it."""
LARGE_BYTES: Final = 3_000_000
"""Length of a body, about as much as actcd keeps of one."""
STREAMS_PER_SEED: Final = 96
STREAMS_AT_ONCE: Final = 8
SETTINGS: Final = {"auth-password-characters-min": 0}
EXCEPTIONS: Final = {
    "bytes that are not a valid message": "3.5.1 uses gogo/protobuf. Unlike Go's own library (3.7) and actcd, it "
    "rejects known fields with a different wire type, and accepts groups without an end. If either server finds no "
    "valid message, actcd must agree with the protobuf library, and its error must begin with grpc-go's text.",
    "a member of a oneof that is sent twice": "3.7 and actcd merge the two messages, and earlier releases keep the "
    "last. 3.5.1 gets the merged request, and actcd the original bytes.",
    "tokens while auth is off": "3.5.1 rejects unknown tokens even then, 3.6 and later ignore all tokens. "
    "test_bad_tokens.py sends bad tokens with auth on, when both reject them.",
    "HashKV at or below the compact revision": "See differential.py.",
    "transactions with several faults": "See differential.py.",
    "unknown alarm actions and sort orders": "3.5.1 panics. Only sent to actcd, which must stay up.",
    "new users and roles with names above 32 KiB": "3.5.1 exits. Only sent to actcd, which refuses them.",
    "members that do not exist": "3.5.1 sometimes drops such a change silently, and the caller waits.",
    "paths with empty segments": "3.7 redirects with 307, after which clients repeat a POST as a POST.",
    "methods other than POST": "grpc-gateway answers 501 since its second version, which etcd 3.6 has; 405 before.",
    "bodies with several faults": "The servers may report different ones. The maximum depth of JSON and the reported "
    "position of a base64 error may differ, too.",
    "base64 without padding or in the alphabet for URLs": "Accepted since etcd 3.6, rejected by 3.5.1. Never sent.",
    "null, quoted numbers with spaces, and bytes as lists": "Rejected by 3.7, accepted by 3.5.1.",
    "progress requests in JSON": "See differential.py. Never sent to routes.",
    "streams that end before their first message": "3.5.1 reports an exceeded deadline in three different forms. "
    "Only the text is compared.",
    "negative filters of a watch": "3.5.1 cannot decode what its own gateway makes of them. 3.7 ignores them.",
    "routes of 3.6": "3.5.1 does not have maintenance/hashkv and others, or has them under another name.",
    "permissions for empty ranges": "Rejected since 3.6, before the role is looked up.",
    "passwords of more than 72 bytes": "Rejected by bcrypt in later releases, truncated in 3.5.1.",
    "the end of a downgrade that was not enabled": "An error in 3.5.1, a success since 3.6.",
    "simultaneous snapshots": "actcd limits their number, and rejects others with an error of etcd. etcd has no limit.",
    "hashes of passwords": "actcd accepts a hash instead of a password, for the migration of users. Never sent.",
    "leases with a time to live of 0": "They last a second or two, so the next request for them may come after the "
    "end of only one of them.",
    "empty passwords": "actcd requires at least one character (CVE-2020-15115). Disabled for the comparison.",
}

METADATA: Final = (
    (),
    (),
    (),
    (("hasleader", "true"),),
    (("hasleader", "perhaps"),),
    (("client-api-version", "x" * 500),),
    (("client-api-version", ""),),
    (("x-bin", b"\x00\xff"),),
    (("x", "y" * 20_000),),
    (("x", "y" * 60_000),),
)


def repeats_oneof_member(descriptor: Descriptor, payload: bytes) -> bool:
    """Whether the valid message *payload*, or one nested in it, has the same message of a oneof twice."""
    seen = set()
    for sent in UnknownFieldSet(Empty.FromString(payload)):
        field = descriptor.fields_by_number.get(sent.field_number)
        if field and field.message_type and isinstance(sent.data, bytes):
            if (field.containing_oneof and field in seen) or repeats_oneof_member(field.message_type, sent.data):
                return True
            seen.add(field)
    return False


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    """The server under test, without its own rules that EXCEPTIONS names."""
    with running(Server(actcd(), tmp_path / "actcd", SETTINGS)) as started:
        yield started


@pytest.fixture
def etcd(tmp_path: Path) -> Iterator[Server]:
    """A fresh etcd as the reference, because leases and revisions of other tests would appear in its answers."""
    with running(Server(real_etcd(), tmp_path / "etcd", {})) as started:
        yield started


@pytest.mark.seeded
@pytest.mark.parametrize("seed", seeds([1]))
def test_invalid_calls_get_the_same_errors(server: Server, etcd: Server, seed: int) -> None:
    """Both servers return the same errors for invalid requests, and no bytes harm the server."""
    random = Random(seed)
    ours, theirs = Caller(server), Caller(etcd)
    different = []
    for _ in range(CALLS_PER_SEED):
        method = random.choice(METHODS if random.random() < 0.05 else QUICK)
        payload = BadBytes(random).message(method.input_type)
        metadata = random.choice(METADATA)
        message = message_in(method, payload)
        # A long name also ends etcd if it is not UTF-8, so that protobuf cannot read it.
        may_end_etcd = method.name in {"RoleAdd", "UserAdd"} and len(payload) > 32768
        if may_end_etcd if message is None else not is_harmless(message):
            ours.call(method, payload, metadata)
            continue
        merges = message is not None and repeats_oneof_member(method.input_type, payload)
        wanted = comparable(theirs.call(method, message.SerializeToString() if merges else payload, metadata))
        got = comparable(ours.call(method, payload, metadata))
        if message is not None and wanted.text in UNREADABLE and got.code == "OK":  # keep the states equal
            message.DiscardUnknownFields()
            theirs.call(method, message.SerializeToString(), metadata)
        assert wanted.code != "UNAVAILABLE" or method.name in CHANGES_MEMBERS, (method.name, payload, wanted)
        if not agree(method, payload, wanted, got):
            sent = f"{payload[:120]!r}{'...' if len(payload) > 120 else ''}"
            different.append(f"{method.name} {sent} {str(metadata)[:100]}\n  etcd:  {wanted}\n  actcd: {got}")
    assert not different, f"seed {seed}:\n" + "\n".join(different)
    alive(server)


def test_only_names_that_fit_into_a_snapshot_are_accepted(server: Server) -> None:
    caller, methods = Caller(server), {each.name: each for each in METHODS}
    for name, code in (("é" * 16384, "OK"), ("é" * 16384 + "x", "INVALID_ARGUMENT")):
        for method in ("RoleAdd", "UserAdd"):
            payload = getattr(rpc_pb2, f"Auth{method}Request")(name=name).SerializeToString()
            assert caller.call(methods[method], payload, ()).code == code
    assert caller.call(methods["Snapshot"], b"", ()).code == "OK"


def routes() -> Iterator[tuple[str, Descriptor, bool]]:
    """Every route of the gateway, the message that it takes, and whether its response may never end."""
    pool = descriptor_pool.Default()
    for service, paths in PATHS.items():
        for path, name in paths.items():
            method = pool.FindServiceByName(service).FindMethodByName(name)
            if name not in WAITS_FOR_EVER or method.server_streaming:
                yield path, method.input_type, method.server_streaming


ROUTES: Final = tuple((path, descriptor) for path, descriptor, streaming in routes() if not streaming)
STREAM_ROUTES: Final = tuple((path, descriptor) for path, descriptor, streaming in routes() if streaming)


def bad_page(random: Random) -> Page:
    """A request to the gateway that is probably invalid."""
    path, descriptor = random.choice(ROUTES)
    prefix = random.choice(("/v3/", "/v3/", "/v3/", "/v3beta/", "/v4/", "/v3//"))
    suffix = random.choice(("", "", "", "", "/", "?x=y", "/x"))
    method = random.choice(("POST",) * 12 + ("GET", "PUT", "DELETE", "OPTIONS"))
    long = {"X": "y" * random.choice(LENGTHS)}
    headers = random.choice(
        ({}, {}, {}, {"Content-Type": "text/plain"}, {"Grpc-Timeout": "x"}, {"Grpc-Timeout": "S"}, long)
    )
    body = BadJson(random).body(descriptor)
    if random.random() < 0.04:
        body = random.choice((body + b" " * LARGE_BYTES, b'{"no":"' + b"x" * LARGE_BYTES + b'",' + body[1:]))
    return Page(method, f"{prefix}{path}{suffix}", body, headers)


def bad_stream(random: Random) -> Page:
    """A request for a stream that is probably invalid, with one value or several."""
    path, descriptor = random.choice(STREAM_ROUTES)
    bodies = [BadJson(random).body(descriptor) for _ in range(random.choice((1, 1, 1, 2, 3)))]
    # 3.7 and actcd refuse a quoted number with a space. After the first value, no error shows that this was the cause.
    bodies[1:] = [re.sub(rb'" (?=-?\d)', b'"', body) for body in bodies[1:]]
    if path == "watch" and random.random() < 0.5:
        bodies.append(b'{"create_request":{"key":"Z29vZA==","watch_id":"4242"}}')
    method = random.choice(("POST",) * 20 + ("GET", "PUT"))
    prefix = random.choice(("/v3/", "/v3/", "/v3beta/"))
    body = random.choice((b"", b"\n", b" ")).join(bodies).replace(b"rogress", b"r0gress")
    return Page(method, f"{prefix}{path}", body, {"Grpc-Timeout": STREAM_ENDS})


OWN_IN_HEADERS: Final = re.compile(r'"(cluster_id|member_id|raft_term)":"\d+"')


OVER: Final = "context deadline exceeded"


def lines_of(page: Page, status: int, body: str) -> list[Any]:
    """The status and each line of a stream as JSON; for a snapshot only whether it is one."""
    if status == 200 and page.path.endswith("snapshot"):
        return [status, '"blob"' in body]
    lines = OWN_IN_HEADERS.sub(r'"\1":"0"', body).splitlines()
    if status != 200 and OVER in body:
        return [OVER]
    return [
        status,
        *(OVER if OVER in line else json.loads(line) if line.startswith("{") else line for line in lines),
    ]


def streams_agree(page: Page, theirs: list[Any], ours: list[Any]) -> bool:
    """Whether two streams are equal except for what EXCEPTIONS allows.

    Errors in actcd's streams also have the fields of later gateways.
    """
    if theirs[0] != 200 and len(theirs) == len(ours) == 2:
        as_page = [(lines[0], json.dumps(lines[1], separators=(",", ":"))) for lines in (theirs, ours)]
        if pages_agree(page, *as_page):
            return True
    if REFUSED_SINCE_3_7.search(str(ours)):
        return True
    if "snapshot" in page.path and "etcdserver: too many requests" in str(ours):
        return True
    if re.search(rb"}\s*null", page.body) and theirs[: len(ours)] == ours:  # at 3.7, it silently ends the requests
        return True
    if re.search(rb'"filters":\s*\[[^]]*-\d', page.body) and "WatchRequest: illegal tag 0" in str(theirs):
        return "unmarshal" not in str(ours)
    if len(theirs) != len(ours):
        return False
    for their, our in zip(theirs, ours, strict=True):
        if isinstance(their, dict) and isinstance(our, dict) and isinstance(their.get("error"), dict):
            if not isinstance(our.get("error"), dict) or not their["error"].items() <= our["error"].items():
                return False
        elif their != our:
            return False
    return True


@pytest.mark.seeded
@pytest.mark.parametrize("seed", seeds([1]))
def test_invalid_pages_get_the_same_errors(server: Server, etcd: Server, seed: int) -> None:
    """The JSON gateway of both servers returns the same statuses, error texts and lines of streams."""
    random = Random(seed)
    different = []
    for _ in range(PAGES_PER_SEED):
        page = bad_page(random)
        wanted, got = comparable_page(*ask(etcd, page)), comparable_page(*ask(server, page))
        if not pages_agree(page, wanted, got):
            different.append(f"{shown(page)}\n  etcd:  {wanted}\n  actcd: {got}")
    for each in (etcd, server):
        revoke_short_leases(each)
    streams = [bad_stream(random) for _ in range(STREAMS_PER_SEED)]
    with ThreadPoolExecutor(2 * STREAMS_AT_ONCE) as pool:
        theirs, ours = ([pool.submit(ask, each, page) for page in streams] for each in (etcd, server))
        for page, their, our in zip(streams, theirs, ours, strict=True):
            lines_wanted, lines_got = lines_of(page, *their.result()), lines_of(page, *our.result())
            if not streams_agree(page, lines_wanted, lines_got):
                patient = page._replace(headers={"Grpc-Timeout": PATIENT_ENDS})
                lines_wanted, lines_got = (lines_of(page, *ask(each, patient)) for each in (etcd, server))
            if not streams_agree(page, lines_wanted, lines_got):
                different.append(f"{shown(page)}\n  etcd:  {lines_wanted}\n  actcd: {lines_got}")
    assert not different, f"seed {seed}:\n" + "\n".join(different)
    alive(server)


def revoke_short_leases(server: Server) -> None:
    """Otherwise, a keep-alive may come just in time for one server, and too late for the other."""

    def post(route: str, body: object) -> Any:
        return json.loads(ask(server, Page("POST", f"/v3/lease/{route}", json.dumps(body).encode(), {}))[1])

    for lease in post("leases", {}).get("leases", ()):
        if int(post("timetolive", lease).get("grantedTTL", 0)) < 600:
            post("revoke", lease)


def shown(page: Page) -> str:
    """Readable text of *page*, truncated if it is long."""
    body = f"{page.body[:160]!r}{'...' if len(page.body) > 160 else ''}"
    return f"{page.method} {page.path} {str(page.headers)[:200]} {body}"
