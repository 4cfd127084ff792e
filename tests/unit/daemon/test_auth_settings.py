"""Settings of auth: their syntax, the tokens that they lead to, and key files that change."""

from __future__ import annotations

import base64
from random import SystemRandom
from threading import Thread
from typing import TYPE_CHECKING

import pytest
import structlog

from actcd.config.auth import TokenOptions, is_bcrypt_cost, parse_token_options
from actcd.config.errors import BadValue
from actcd.config.schema import Auth
from actcd.core.auth.rules import NO_RULES, AuthInfo
from actcd.core.auth.tokens import TokenAssigned
from actcd.daemon.wiring.token_provider import new_token_provider
from actcd.services.tokens.passwords import Passwords
from actcd.services.tokens.provider import JwtKeyError
from tests.support.fakes import FakeClock

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.services.tokens.provider import TokenProvider

LOGGER: structlog.stdlib.BoundLogger = structlog.get_logger()
SECRET = "0123456789abcdef" * 4


@pytest.mark.parametrize(
    ("text", "options"),
    [
        ("simple", TokenOptions("simple")),
        ("simple,anything=1", TokenOptions("simple")),
        ("", TokenOptions("")),
        ("jwt,sign-method=HS256,priv-key=/k", TokenOptions("jwt", "HS256", "/k")),
        (
            "jwt,pub-key=/p,priv-key=/k,sign-method=EdDSA,ttl=1h30m,x=1",
            TokenOptions("jwt", "EdDSA", "/k", "/p", 5400.0, ("x",)),
        ),
        ("jwt,sign-method=RS256,pub-key=/p,ttl=", TokenOptions("jwt", "RS256", "", "/p")),
    ],
)
def test_token_options(text: str, options: TokenOptions) -> None:
    """The syntax is etcd's."""
    assert parse_token_options(text) == options


@pytest.mark.parametrize(
    "text",
    [
        "complex", "jwt", "jwt,sign-method=RS1", "jwt,sign-method=none", "jwt,sign-method", "jwt,sign-method=HS256=x",
        "jwt,sign-method=HS256,sign-method=HS256", "jwt,sign-method=HS256,ttl=soon", "simple,x", " jwt",
    ],
)  # fmt: skip
def test_token_options_that_are_refused(text: str) -> None:
    """All invalid options have the same error, as in etcd."""
    with pytest.raises(BadValue, match=r"^auth: invalid auth options($|: ttl: )"):
        parse_token_options(text)


def test_costs_that_bcrypt_knows() -> None:
    """Outside of this range etcd warns and uses its default."""
    assert [is_bcrypt_cost(cost) for cost in (3, 4, 10, 31, 32)] == [False, True, True, True, False]


def make(auth: Auth) -> TokenProvider:
    """Return the token provider for these settings."""
    return new_token_provider(auth, FakeClock(), SystemRandom(), LOGGER)


def test_simple_tokens_live_as_long_as_is_set() -> None:
    """0 means etcd's default of 300 seconds."""
    for ttl_s, lives_s in ((7, 7), (0, 300)):
        scheme = make(Auth(auth_token_ttl_s=ttl_s))
        scheme.take(TokenAssigned("word.1", "joe"), 0.0)
        assert scheme.identify("word.1", NO_RULES, lives_s - 1) == AuthInfo("joe", NO_RULES.revision)
        assert scheme.identify("word.1", NO_RULES, 2 * lives_s) is None
        assert scheme.ready_at("word.12") == 13
        assert scheme.ready_at("nonsense") == 0


def test_no_tokens_at_all() -> None:
    """Without tokens, only certificates identify callers."""
    scheme = make(Auth(auth_token=""))
    assert scheme.make_word() == ""
    assert scheme.identify("word.1", NO_RULES, 0.0) is None
    assert scheme.take_used() == {}


def test_keys_are_read_again_when_their_file_has_changed(tmp_path: Path) -> None:
    """Keys are replaced while members run. If the file is missing or half written, the old keys stay valid."""
    path = tmp_path / "key"
    path.write_text(SECRET)
    auth = Auth(auth_token=f"jwt,sign-method=HS256,priv-key={path}")
    scheme, same = make(auth), make(auth)
    token = scheme.sign("joe", 3)
    path.unlink()
    scheme.tick(1.0)
    assert scheme.identify(token, NO_RULES, 0.0) == AuthInfo("joe", 3)
    path.write_text("")
    scheme.tick(2.0)
    assert scheme.identify(token, NO_RULES, 0.0) == AuthInfo("joe", 3)
    path.write_text(SECRET[::-1])
    scheme.tick(3.0)
    assert scheme.identify(token, NO_RULES, 0.0) is None
    assert same.identify(token, NO_RULES, 0.0) == AuthInfo("joe", 3)
    same.tick(1.0)
    assert same.identify(scheme.sign("joe", 4), NO_RULES, 0.0) == AuthInfo("joe", 4)


def test_a_key_file_that_is_not_there(tmp_path: Path) -> None:
    """The member does not start. The error names the option."""
    with pytest.raises(JwtKeyError, match=r"auth: priv-key .* cannot be read: No such file or directory"):
        make(Auth(auth_token=f"jwt,sign-method=HS256,priv-key={tmp_path / 'none'}"))


def test_a_correct_password_is_remembered() -> None:
    """The password is not hashed again for the same hash."""
    passwords = Passwords(4, 1, bytes, structlog.get_logger())
    hashed, again = (base64.b64decode(passwords.hash("p")) for _ in range(2))
    assert not passwords.is_known_right("p", hashed)
    assert not passwords.is_right("q", hashed)
    assert not passwords.is_known_right("q", hashed)
    assert passwords.is_right("p", hashed)
    assert passwords.is_known_right("p", hashed)
    assert not passwords.is_known_right("q", hashed)
    assert not passwords.is_known_right("p", again)


def test_threads_evict_remembered_passwords_one_after_the_other(monkeypatch):
    """A second thread remembers a password while the first one has begun to look for the oldest."""
    monkeypatch.setattr("actcd.services.tokens.passwords.REMEMBERED_MAX", 1)
    passwords = Passwords(4, 1, bytes, structlog.get_logger())
    oldest, first, second = (base64.b64decode(passwords.hash("p")) for _ in range(3))
    other = Thread(target=passwords.is_right, args=("p", second))

    class Interrupted(dict):
        def __iter__(self):
            begun = super().__iter__()
            if other.ident is None:
                other.start()
                other.join(0.2)  # it must wait, so this times out
            return begun

    passwords._right = Interrupted({oldest: b""})
    assert passwords.is_right("p", first)
    other.join()
    assert [passwords.is_known_right("p", hashed) for hashed in (oldest, first, second)] == [False, False, True]


def test_hashes_of_other_servers() -> None:
    """Old versions of etcd silently cut passwords at 72 bytes. A malformed hash matches no password."""
    passwords = Passwords(4, 1, bytes, structlog.get_logger())
    password = "x" * 80
    assert passwords.is_right(password, base64.b64decode(passwords.hash(password[:72])))
    for hashed in (b"", b"no hash", b"$2a$99$" + b"." * 53, b"$2a$04$" + b"." * 20):
        assert not passwords.is_right("p", hashed)
