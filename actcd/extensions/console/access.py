"""Access control of the console: who may open it, and sessions.

If other machines can reach the listener, the user must be authenticated.  The listener itself refuses other sites and
unknown host names (services/http/origins.py).  Independent of the contents of the console.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.extension import ANONYMOUS, AuthInfo

if TYPE_CHECKING:
    from actcd.extension import AuthRules, PageRequest

IDLE_S: Final = 3600.0
"""Time without requests after which a session ends."""

SESSIONS_MAX: Final = 1000

OFF: Final = """The console is off at this address.

Other machines can reach it without authentication. To use the console, do one of these:

- open it on the member's own machine, or through a tunnel: ssh -L 2379:127.0.0.1:2379 HOST,
  where the member listens on http://127.0.0.1:2379, too;
- enable authentication (etcdctl user add root; etcdctl auth enable): the console then asks for name and password;
- require client certificates (client-cert-auth with trusted-ca-file), and install one in your browser.
"""

READ_ONLY: Final = "This console is read-only. Its option changes: true permits changes."
NOT_PERMITTED: Final = "Your roles do not permit this."


class Denied(Exception):
    """The request is rejected with this HTTP status.  The text is shown to the visitor."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status


def check_reach(asked: PageRequest) -> None:
    """Raise Denied if other machines could use the console without authentication."""
    if not (asked.is_local or asked.rules.enabled or asked.request.common_name is not None):
        raise Denied(403, OFF)


class _Session(NamedTuple):
    user: str
    password: bytes
    """Hash of the password at login.  The session ends when the password changes."""
    seen_s: float


class Sessions:
    """Sessions by the secret in their cookie.  They end when the extension restarts."""

    def __init__(self, cookie: str) -> None:
        self._cookie = cookie
        self._sessions: dict[str, _Session] = {}
        """The least recently used one is first."""

    def open(self, user: str, rules: AuthRules, now_s: float, *, secure: bool) -> str:
        """Start a session of *user*, who has been authenticated; return the value of Set-Cookie."""
        if len(self._sessions) >= SESSIONS_MAX:
            del self._sessions[next(iter(self._sessions))]
        secret = os.urandom(32).hex()
        self._sessions[secret] = _Session(user, rules.users[user].password, now_s)
        return self._set(secret, secure=secure)

    def close(self, asked: PageRequest) -> str:
        """End the session of a request; return the value of Set-Cookie."""
        self._sessions.pop(self._secret(asked), "")
        return self._set("; Max-Age=0", secure=asked.request.secure)

    def identify(self, asked: PageRequest, now_s: float, *, prolongs: bool = True) -> AuthInfo:
        """Return the user of a request, from a certificate, a token or the session; ANONYMOUS if there is none.

        Unless the request *prolongs* the session, its idle time keeps running.
        """
        if asked.identity != ANONYMOUS or not asked.rules.enabled:
            return asked.identity
        secret = self._secret(asked)
        session = self._sessions.pop(secret, None)
        if session is None or now_s - session.seen_s > IDLE_S:
            return ANONYMOUS
        user = asked.rules.users.get(session.user)
        if user is None or user.password != session.password:
            return ANONYMOUS
        self._sessions[secret] = session._replace(seen_s=now_s) if prolongs else session
        return AuthInfo(session.user, asked.rules.revision)

    def _set(self, value: str, *, secure: bool) -> str:
        return f"{self._cookie}={value}; Path=/console; HttpOnly; SameSite=Strict{'; Secure' if secure else ''}"

    def _secret(self, asked: PageRequest) -> str:
        cookies = (each.strip().partition("=") for each in asked.request.headers.get("cookie", "").split(";"))
        return next((value for name, _, value in cookies if name == self._cookie), "")
