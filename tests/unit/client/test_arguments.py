"""Arguments of the Python client that are checked without a server."""

import asyncio
import math

import pytest

from actcd.client import AsyncClient, Client, Key, Put
from actcd.client.cursor import WatchCursor, Watched
from actcd.client.tls import TlsFiles, make_context
from tests.support.pki import Authority
from tests.unit.client.responses import response


@pytest.mark.parametrize(
    "mistake",
    [
        lambda: Key("a").exists and Key("b").exists,
        lambda: not Key("a").exists,
        lambda: 0 < Key("a").version < 5,
        lambda: Key("a").value or Key("b").exists,
        lambda: Client("unix:///absent").txn(when=[True]),
        lambda: Client("unix:///absent").txn(then=Put("a", "b")),
    ],
)
def test_conditions_are_never_dropped(mistake):
    with pytest.raises(TypeError, match=r"condition|lists of Put"):
        mistake()


@pytest.mark.parametrize(
    ("options", "text"),
    [
        ({"timeout": "soon"}, "timeout must be"),
        ({"timeout": -1}, "timeout must be"),
        ({"keepalive_time": 0}, "keepalive_time must be"),
        ({"headers": {"a b": "c"}}, "name of a header"),
        ({"headers": {":path": "/"}}, "name of a header"),
        ({"headers": {"Content-Type": "c"}}, "reserved"),
        ({"headers": {"a": "secret\r\nb: c"}}, "printable ASCII$"),
        ({"headers": {"a": "x" * 20_000}}, "more than"),
        ({"user": "a:b", "token": "c"}, "either a user or a token"),
        ({"discovery_srv": "example.test"}, "not both"),
        ({"cert": "-----BEGIN PRIVATE KEY-----\nsecret"}, r"certificate \(PEM in memory\) with the key \(PEM in"),
    ],
)
def test_invalid_options_are_named(options, text):
    with pytest.raises(ValueError, match=text):
        Client("https://a", **options)


def test_durations_may_be_texts_or_none():
    settings = Client("a", timeout=None, connect_timeout=" 2 ", keepalive_time=30, keepalive_timeout=9)._caller.settings
    assert (settings.timeout_s, settings.connect_timeout_s) == (math.inf, 2)
    assert settings.limits[:3] == (30, 30, 9)


def test_secrets_are_in_no_repr():
    for options in ({"user": "ann:secret"}, {"token": "secret", "headers": {"authorization": "secret"}}):
        client = Client("a", **options)
        assert "secret" not in repr((vars(client), vars(client._caller)))


def test_clients_are_spread_over_the_endpoints():
    assert {Client("a,b,c").endpoints[0] for _ in range(100)} == {"a:2379", "b:2379", "c:2379"}
    assert {tuple(Client("a:1,b:1", ordered=True).endpoints) for _ in range(30)} == {("a:1", "b:1")}


def test_without_cryptography_openssl_verifies(tmp_path, monkeypatch):
    monkeypatch.setattr("actcd.client.tls.has_cryptography", lambda: False)
    context = make_context(TlsFiles(ca=Authority(tmp_path).pem.read_text()))
    assert (context.check_hostname, context.verify_mode.name) == (True, "CERT_REQUIRED")
    assert context.cert_store_stats()["x509"] == 1


def test_the_start_revision_in_a_confirmation_is_not_seen():
    """The gRPC proxy of etcd sends it in place of the store's revision."""
    cursor = WatchCursor(Watched(b"a"), next_revision=3)
    cursor.take(response(3, created=True))
    assert not cursor.has_gone_back(response(2, created=True))


@pytest.mark.parametrize(("method", "argument"), [("register", "a"), ("cache", "a"), ("keep_lease", 7)])
def test_a_call_that_is_never_awaited_warns(method, argument, caplog):
    call = getattr(AsyncClient("unix:///absent"), method)
    asyncio.run(call(argument).close())
    assert not caplog.messages
    call(argument)
    assert f"{method}() was never awaited" in caplog.text
