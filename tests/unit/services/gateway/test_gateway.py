"""The JSON gateway without a server: routes, headers, streams, deadlines, and clients that disconnect."""

from __future__ import annotations

import json
from base64 import b64encode

import pytest

from actcd.net.rpc import OK, Code, Status
from actcd.proto.rpc_pb2 import (
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    PutRequest,
    PutResponse,
    RangeResponse,
    WatchResponse,
)
from actcd.services.gateway.calls import HTTP_STATUS, LARGE_BYTES
from actcd.services.gateway.handler import INLINE_BYTES_MAX, MESSAGES_MAX, PATHS
from actcd.services.http.access_control import HttpOptions, ListenerRole
from tests.unit.services.gateway.fake_site import Service, Site


def test_a_call_goes_to_the_service_and_its_answer_comes_back_as_json() -> None:
    """The gateway calls the same method as gRPC does. The response is a single JSON object."""
    site = Site()
    web = site.ask("/v3/kv/put", b'{"key":"YQ==","value":"Yg=="}')
    ((call, payload),) = site.service.calls
    assert (call.method, PutRequest.FromString(payload)) == ("/etcdserverpb.KV/Put", PutRequest(key=b"a", value=b"b"))
    assert not call.done
    call.reply(PutResponse().SerializeToString())
    call.fail(Status(Code.INTERNAL, "too late"))
    assert (web.status, web.said, call.done) == (200, {}, True)
    assert web.headers["grpc-metadata-content-type"] == "application/grpc"


@pytest.mark.parametrize("code", [code for code in Code if code])
def test_each_failure_has_its_http_status(code: Code) -> None:
    """Some clients check the HTTP status, others the gRPC code."""
    site = Site()
    web = site.ask("/v3/kv/put")
    site.service.calls[0][0].fail(Status(code, 'why "not"'))
    assert web.status == HTTP_STATUS[code]
    assert web.said == {"error": 'why "not"', "code": int(code), "message": 'why "not"'}
    assert ("www-authenticate" in web.headers) == (code is Code.UNAUTHENTICATED)


def test_headers_become_metadata() -> None:
    """Tokens and custom metadata are passed on. Behind a gateway, a certificate does not identify the user."""
    site = Site()
    site.ask("/v3/kv/put", authorization="token", grpc_metadata_x="y", user_agent="curl", x_other="z", common_name="cn")
    call = site.service.calls[0][0]
    assert call.common_name is None
    assert call.metadata["authorization"] == ("token",)
    assert call.metadata["x"] == ("y",)
    assert call.metadata["grpcgateway-user-agent"] == ("curl",)
    assert "grpcgateway-accept" in call.metadata
    assert "x-other" not in call.metadata


def test_a_deadline_ends_a_call() -> None:
    """Grpc-Timeout sets the deadline. It is cancelled when the response comes in time."""
    site = Site()
    web = site.ask("/v3/kv/put", grpc_timeout="2S")
    ((seconds, expire),) = site.node.deadlines
    assert seconds == 2.0
    expire()
    assert (web.status, web.said) == (
        504,
        {"error": "context deadline exceeded", "code": 4, "message": "context deadline exceeded"},
    )
    answered = site.ask("/v3/kv/put", grpc_timeout="2S")
    site.service.calls[1][0].reply(b"")
    assert answered.status == 200
    assert not site.node.deadlines  # cancelled
    assert site.ask("/v3/kv/put", grpc_timeout="soon").status == 400
    assert site.ask("/v3/kv/put", grpc_timeout="1n").status == 504


def test_a_large_answer_is_written_by_a_worker() -> None:
    """Encoding megabytes of JSON on the loop would delay all other clients."""
    site = Site()
    web = site.ask("/v3/kv/range")
    message = RangeResponse()
    message.kvs.add(value=b"x" * LARGE_BYTES)
    site.service.calls[0][0].reply(message.SerializeToString())
    at_once = web.done
    site.node.run_jobs()
    assert (at_once, web.done, web.status) == (False, True, 200)


def test_a_large_body_is_read_by_a_worker() -> None:
    """The worker finds its errors, too. Otherwise a body of many small values could keep the loop busy."""
    site = Site()
    value = "eA==" * INLINE_BYTES_MAX
    site.ask("/v3/kv/put", f'{{"value":"{value[:INLINE_BYTES_MAX]}"}}'.replace("==", "AA").encode())
    wrong = site.ask("/v3/kv/put", b"[" * (INLINE_BYTES_MAX + 1))
    at_once = len(site.service.calls)
    site.node.run_jobs()
    assert (at_once, len(site.service.calls), wrong.status) == (0, 1, 400)
    gone = site.ask("/v3/kv/put", b" " * (INLINE_BYTES_MAX + 1))
    gone.done = True
    site.node.run_jobs()
    assert len(site.service.calls) == 1


def test_null_ends_the_messages_of_a_stream_as_in_etcd_3_7() -> None:
    site = Site()
    site.ask("/v3/lease/keepalive", b"{}null{}")
    assert site.service.received == [b"", "half closed"]


def test_a_body_with_too_many_messages_is_refused_as_a_whole() -> None:
    """A client would not notice that its further leases are not renewed."""
    site = Site()
    refused = site.ask("/v3/lease/keepalive", b"{}" * (MESSAGES_MAX + 1))
    assert (refused.status, site.service.received) == (500, [])
    site.ask("/v3/lease/keepalive", b"{}" * MESSAGES_MAX)
    assert site.service.received == [b""] * MESSAGES_MAX + ["half closed"]


def test_a_stream_is_one_line_a_message() -> None:
    """Each message has its own chunk, in order. The requests in the body are handled one by one."""
    site = Site()
    web = site.ask("/v3/lease/keepalive", b'{"ID":"1"} {"ID":2} x')
    asked = [LeaseKeepAliveRequest(ID=number).SerializeToString() for number in (1, 2)]
    assert site.service.received == [*asked, "half closed"]
    stream = site.service.streams[0]
    assert not web.status
    stream.send(LeaseKeepAliveResponse(ID=1, TTL=9).SerializeToString())
    stream.send(b"")
    stream.finish()
    stream.send(b"")
    assert web.chunks == [b'{"result":{"ID":"1","TTL":"9"}}\n', b'{"result":{}}\n']
    assert (web.status, web.done, site.service.received[-1]) == (200, True, Code.OK)


def test_a_stream_that_fails_says_so() -> None:
    """Before the first message, the error is the whole response. After it, the error is the last line."""
    site = Site()
    early = site.ask("/v3/watch")
    site.service.streams[0].finish(Status(Code.UNAVAILABLE, "gone"))
    assert early.status == 503
    late = site.ask("/v3/watch")
    site.service.streams[1].send(WatchResponse(created=True).SerializeToString())
    site.service.streams[1].finish(Status(Code.UNAVAILABLE, "gone"))
    for web in (early, late):
        error = json.loads(web.chunks[-1])["error"]
        assert (error["code"], error["grpc_code"], error["http_code"], error["message"]) == (14, 14, 503, "gone")
        assert web.done


def test_a_stream_ends_with_its_client() -> None:
    """The service is notified once. Deadlines and slow readers are passed on, too."""
    site = Site()
    web = site.ask("/v3/watch")
    web.drain()
    web.leave()
    site.service.streams[0].finish(OK)
    assert site.service.received[-2:] == ["drained", Code.CANCELLED]
    site.ask("/v3/watch", grpc_timeout="1S")
    site.node.deadlines[-1][1]()
    assert site.service.received[-1] == Code.DEADLINE_EXCEEDED


def test_pausing_holds_requests_back() -> None:
    """A service that pauses its stream gets the next request after it resumes."""
    site = Site()

    class Pausing(Service):
        def on_message(self, message: bytes) -> None:
            super().on_message(message)
            self.streams[0].pause_reading()

    pausing = Pausing()
    site.routes.streams["/etcdserverpb.Lease/LeaseKeepAlive"] = pausing.stream
    site.ask("/v3/lease/keepalive", b'{"ID":1}{"ID":2}')
    assert len(pausing.received) == 1
    pausing.streams[0].resume_reading()
    pausing.streams[0].resume_reading()
    assert pausing.received[-1] == "half closed"


def test_calls_are_counted_with_those_of_grpc() -> None:
    """A dashboard shows all calls, through the gateway and over gRPC."""
    site = Site()
    site.ask("/v3/kv/put")
    site.service.calls[0][0].reply(b"")
    site.ask("/v3/kv/put")
    site.service.calls[1][0].fail(Status(Code.NOT_FOUND, "x"))
    tally = site.routes.tallies.find("/etcdserverpb.KV/Put")
    assert (tally.started, tally.ended) == (2, {Code.OK: 1, Code.NOT_FOUND: 1})


def test_only_routes_that_exist_are_served() -> None:
    """This covers unknown paths, other HTTP methods, and the old names of the prefix."""
    site = Site()
    assert site.ask("/v3/nothing").status == 404
    assert site.ask("/v3/kv/txn").status == 404  # the test's listener does not have this method
    assert site.ask("/v3").headers["location"] == "/v3/"
    assert site.ask("/v3/kv/put", method="GET").said == {
        "error": "Method Not Allowed",
        "code": 12,
        "message": "Method Not Allowed",
    }
    site.ask("/v3beta/kv/put")
    site.ask("/v3alpha/kv/put")
    assert len(site.service.calls) == 2
    assert sum(map(len, PATHS.values())) == 51
    assert Site(HttpOptions(gateway=False)).ask("/v3/kv/put").status == 404


CLEAN = {
    "/v3": "/v3/",
    "//v3": "/v3/",
    "/v3?x=y": "/v3/?x=y",
    "/v3//kv/put": "/v3/kv/put",
    "/v3beta//kv/put": "/v3/kv/put",
    "//health?a=b%20c": "/health?a=b%20c",
    "/v3/./kv/../kv//put/": "/v3/kv/put/",
    "/..": "/",
    "/x/../": "/",
    '/v3//a"b<é': "/v3/a%22b%3C%C3%A9",
    "/v3//a?é": "/v3/a?%C3%A9",
}


@pytest.mark.parametrize("path", CLEAN)
def test_unclean_paths_are_redirected(path: str) -> None:
    """As in Go's server, clients that follow redirects may join paths carelessly.

    CONNECT is redirected only at the root.
    """
    site = Site()
    posted, got = site.ask(path), site.ask(path, method="GET")
    assert (posted.status, posted.headers["location"], posted.chunks) == (307, CLEAN[path], [b""])
    link = CLEAN[path].replace('"', "&#34;")
    assert got.chunks == [f'<a href="{link}">Temporary Redirect</a>.\n\n'.encode()]
    is_root_of_the_gateway = path in {"/v3", "/v3?x=y"}
    assert site.ask(path, method="CONNECT").status == (307 if is_root_of_the_gateway else 404)
    assert site.ask(path, method="OPTIONS").status == 200
    assert Site(HttpOptions(serves=ListenerRole.METRICS)).ask(path).status == (404 if is_root_of_the_gateway else 307)


def test_the_size_limit_of_grpc_holds_for_json() -> None:
    """The error and its place in a stream are gRPC's, too."""
    site = Site(HttpOptions(message_bytes_max=100))
    large = {"error": "grpc: received message larger than max (104 vs. 100)", "code": 8}
    body = json.dumps({"key": b64encode(bytes(102)).decode()}).encode()
    web = site.ask("/v3/kv/put", body)
    assert (web.status, web.said) == (429, {**large, "message": large["error"]})
    assert not site.service.calls
    web = site.ask("/v3/watch", b'{"create_request":' + body + b"}")
    assert web.status == 429
    assert site.service.received == [Code.RESOURCE_EXHAUSTED]
    assert site.ask("/v3/kv/put", json.dumps({"key": b64encode(bytes(98)).decode()}).encode()).status == 0


def test_rejected_bodies_are_reported() -> None:
    """An audit log records them with the method that they were meant for."""
    told: list[tuple[str, Code]] = []
    site = Site(
        HttpOptions(message_bytes_max=10), on_refused=lambda call, status: told.append((call.method, status.code))
    )
    site.ask("/v3/kv/put", b"{")
    site.ask("/v3/watch", b"x")
    site.ask("/v3/kv/range", grpc_timeout="soon")
    site.ask("/v3/kv/put", json.dumps({"key": b64encode(bytes(20)).decode()}).encode())
    site.ask("/v3/nothing")
    assert told == [
        ("/etcdserverpb.KV/Put", Code.INVALID_ARGUMENT),
        ("/etcdserverpb.Watch/Watch", Code.UNKNOWN),
        ("/etcdserverpb.KV/Range", Code.INVALID_ARGUMENT),
        ("/etcdserverpb.KV/Put", Code.RESOURCE_EXHAUSTED),
    ]


def test_unknown_hosts_are_rejected() -> None:
    """A page may point its own host name at this address (DNS rebinding). With TLS, the certificate prevents that."""
    site = Site(HttpOptions(hosts=frozenset(("good", "::1"))))
    for host, status in (("good", 200), ("good:2379", 200), ("[::1]:2379", 200), ("evil", 421), ("good.evil:1", 421)):
        assert site.ask("/version", method="GET", host=host).status == status
    refused = site.ask("/version", method="GET", host="evil")
    assert refused.chunks[0].startswith(b"\netcd received your request, but the Host header was unrecognized.")
    assert site.ask("/version", method="GET", host="evil", secure=True).status == 200
    for open_to_all in (frozenset(), frozenset("*")):
        assert Site(HttpOptions(hosts=open_to_all)).ask("/version", method="GET", host="evil").status == 200


def test_browsers_may_call_from_the_configured_origins() -> None:
    anywhere = Site(HttpOptions(origins=frozenset("*"))).ask("/version", method="GET", origin="http://a")
    assert anywhere.headers["access-control-allow-origin"] == "*"
    site = Site(HttpOptions(origins=frozenset(("http://a",))))
    assert site.ask("/version", method="GET", origin="http://a").headers["access-control-allow-origin"] == "http://a"
    for origin in ("http://b", "http://a:1", "https://a", "http://a.b", "null", "*"):
        other = site.ask("/version", method="GET", origin=origin)
        assert (other.status, "access-control-allow-origin" in other.headers) == (403, False)
    preflight = site.ask("/v3/kv/put", method="OPTIONS", origin="http://a")
    assert (preflight.status, preflight.chunks) == (200, [b""])
    assert preflight.headers["access-control-allow-headers"] == "accept, content-type, authorization"


@pytest.mark.parametrize(
    ("request_", "status"),
    [
        pytest.param({"host": "any:1"}, 200, id="no browser"),
        pytest.param({"host": "any:1", "origin": ""}, 200, id="empty origin"),
        pytest.param({"host": "127.0.0.1:1", "origin": "https://site"}, 403, id="another site"),
        pytest.param({"host": "127.0.0.1:1", "origin": "http://127.0.0.1:2"}, 403, id="another port"),
        pytest.param({"host": "127.0.0.1:1", "origin": "null"}, 403, id="local file"),
        pytest.param({"host": "127.0.0.1:1", "origin": "http://127.0.0.1:1"}, 200, id="own address"),
        pytest.param({"host": "[::1]:1", "origin": "http://[::1]:1"}, 200, id="own address in IPv6"),
        pytest.param({"host": "localhost:1", "origin": "http://localhost:1"}, 200, id="localhost"),
        pytest.param({"host": "own:1", "origin": "http://own:1"}, 200, id="own name"),
        pytest.param({"host": "OWN:1", "origin": "http://OWN:1"}, 200, id="own name in capitals"),
        pytest.param({"host": "own.site:1", "origin": "http://own.site:1"}, 403, id="rebinding"),
        pytest.param({"host": "site:1", "origin": "https://site:1"}, 403, id="rebinding after TLS"),
        pytest.param({"host": "any:1", "origin": "https://any:1", "secure": True}, 200, id="any name with TLS"),
        pytest.param({"host": "own:1", "origin": "https://site", "secure": True}, 403, id="another site with TLS"),
        pytest.param({"host": "own", "origin": "https://front", "sec_fetch_site": "same-origin"}, 200, id="proxy"),
        pytest.param({"host": "own", "origin": "https://front", "sec_fetch_site": "same-site"}, 403, id="neighbour"),
    ],
)
def test_without_cors_only_the_listeners_own_pages_may_call(request_, status) -> None:
    answer = Site(HttpOptions(own_names=frozenset(("own", "*")))).ask("/version", method="GET", **request_)
    assert (answer.status, "access-control-allow-origin" in answer.headers) == (status, False)


def test_listeners_serve_only_their_role() -> None:
    """A listener for metrics accepts no writes. One for gRPC has no pages."""
    metrics, grpc = (Site(HttpOptions(serves=serves)) for serves in (ListenerRole.METRICS, ListenerRole.GRPC))
    assert metrics.ask("/v3/kv/put").status == 404
    assert metrics.ask("/version", method="GET").status == 404
    metrics.ask("/health", method="GET")
    assert metrics.node.asked[-1][0] == "alarms"
    assert grpc.ask("/version", method="GET").status == 404
    assert grpc.ask("/v3/kv/put").status == 404
