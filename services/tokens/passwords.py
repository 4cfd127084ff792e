"""Hashes and verifies passwords.

Both take tens of milliseconds on purpose, so they run on a worker's thread, before the proposal: the log contains only
hashes.  Hashes are in bcrypt's text format, as in etcd.

A keyed digest of each verified password is cached, so that a client which logs in for every request does not pay each
time.  The cache is keyed by the hash, so a changed password is verified again.
"""

from __future__ import annotations

import base64
import hmac
import re
from threading import Lock
from typing import TYPE_CHECKING

import bcrypt

from actcd.core.errors import PasswordTooLong, PasswordTooShort
from actcd.core.printable import shortened

if TYPE_CHECKING:
    from collections.abc import Callable

    from structlog.stdlib import BoundLogger

BYTES_MAX = 72
"""bcrypt ignores the rest of a password."""

HASH = re.compile(rb"\$2[a-z]\$\d\d\$[./A-Za-z0-9]{53}")
"""The form of a hash.  Before 4.3, bcrypt panics on some others."""

REMEMBERED_MAX = 1024
"""Cached verified passwords.  The oldest one is evicted first."""

_KEY_BYTES = 32
_NAME_LENGTH_MAX = 128


class Passwords:
    """The password functions of a member.  All listeners and their workers call them, on any thread."""

    def __init__(self, cost: int, characters_min: int, random_bytes: Callable[[int], bytes], log: BoundLogger) -> None:
        """Hashing takes 2 ** *cost* rounds.  New passwords need at least *characters_min* characters."""
        self._log = log
        self._cost = cost
        self._characters_min = characters_min
        self._key = random_bytes(_KEY_BYTES)
        self._right: dict[bytes, bytes] = {}
        self._changing = Lock()
        """Held while `_right` changes.  A look-up needs no lock."""

    @property
    def takes_empty(self) -> bool:
        """Whether an empty password is long enough."""
        return not self._characters_min

    def check_new(self, name: str, password: str) -> None:
        """Raise PasswordTooShort or PasswordTooLong; log a warning if the password of the user *name* is empty."""
        if len(password) < self._characters_min:
            raise PasswordTooShort
        if len(password.encode()) > BYTES_MAX:
            raise PasswordTooLong
        if not password:
            self._log.warning("a user has an empty password: anyone who knows the name can log in", user_name=name)

    def note_failure(self, name: str, remote: str, reason: str) -> None:
        """Log a failed login.  The log limits the rate of these lines."""
        self._log.warning(
            "invalid authentication was requested",
            user_name=shortened(name, _NAME_LENGTH_MAX),
            remote=remote,
            reason=reason,
        )

    def hash(self, password: str) -> str:
        """Return a new hash, in base64, of a password that has passed check_new.  Slow."""
        salt = bcrypt.gensalt(self._cost, prefix=b"2a")  # the version that Go writes
        return base64.b64encode(bcrypt.hashpw(password.encode(), salt)).decode()

    def is_right(self, password: str, hashed: bytes) -> bool:
        """Return whether *password* matches *hashed*; False for a malformed hash.  Slow."""
        if not HASH.fullmatch(hashed):
            return False
        try:
            # Old versions of etcd truncated long passwords before hashing them.
            right = bcrypt.checkpw(password.encode()[:BYTES_MAX], hashed)
        except ValueError:
            return False
        if right:
            self._remember(hashed, self._digest(password))
        return right

    def _remember(self, hashed: bytes, digest: bytes) -> None:
        with self._changing:
            self._right[hashed] = digest
            if len(self._right) > REMEMBERED_MAX:
                del self._right[next(iter(self._right))]

    def is_known_right(self, password: str, hashed: bytes) -> bool:
        """Return whether is_right has confirmed this password before.  Fast.  If False, is_right has to be called."""
        remembered = self._right.get(hashed)
        return remembered is not None and hmac.compare_digest(remembered, self._digest(password))

    def _digest(self, password: str) -> bytes:
        return hmac.digest(self._key, password.encode(), "sha256")
