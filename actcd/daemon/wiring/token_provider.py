"""Creates the configured token provider, and reloads the files of its keys."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from actcd.config.auth import SIMPLE_TTL_S, parse_token_options
from actcd.core.auth.tokens import SimpleTokens
from actcd.core.secret import shown_path
from actcd.inputs.files import read_bytes
from actcd.services.tokens.provider import JwtKeyError, NopTokenProvider, SimpleTokenProvider

if TYPE_CHECKING:
    from random import Random

    import structlog

    from actcd.config.auth import TokenOptions
    from actcd.config.schema import Auth
    from actcd.core.clock import Clock
    from actcd.services.tokens.jwt import JwtKeys
    from actcd.services.tokens.provider import TokenProvider


def new_token_provider(auth: Auth, clock: Clock, random: Random, logger: structlog.stdlib.BoundLogger) -> TokenProvider:
    """Return the token provider of one listener.  Raises JwtKeyError."""
    options = parse_token_options(auth.auth_token)
    match options.kind:
        case "jwt":
            from actcd.services.tokens.jwt import JwtTokenProvider  # slow to import and rarely needed

            files = KeyFiles(options, logger)
            return JwtTokenProvider(files.load(), options.ttl_s, clock.wall_s, files.load_changed)
        case "simple":
            return SimpleTokenProvider(SimpleTokens(auth.auth_token_ttl_s or SIMPLE_TTL_S), random)
        case _:
            return NopTokenProvider()


class KeyFiles:
    """The files of a key pair, which are loaded again when they have changed."""

    def __init__(self, options: TokenOptions, logger: structlog.stdlib.BoundLogger) -> None:
        self._options = options
        self._logger = logger
        self._stamp: object = None

    def load(self) -> JwtKeys:
        """Load the keys.  Raises JwtKeyError."""
        from actcd.services.tokens.jwt import parse_keys

        self._stamp = self._stamps()
        return parse_keys(
            self._options.sign_method,
            private=_content("priv-key", self._options.private_key),
            public=_content("pub-key", self._options.public_key),
        )

    def load_changed(self) -> JwtKeys | None:
        """Return the keys if their files have changed and are valid.

        Otherwise return None, so that the old ones remain in use.
        """
        if self._stamps() == self._stamp:
            return None
        try:
            keys = self.load()
        except JwtKeyError as error:
            self._logger.warning("the new token keys are invalid; the old ones remain in use", error=str(error))
            return None
        self._logger.info("loaded new token keys")
        return keys

    def _stamps(self) -> tuple[tuple[int, int, int] | None, ...]:
        return tuple(_stamp(path) for path in (self._options.private_key, self._options.public_key))


def _stamp(path: str) -> tuple[int, int, int] | None:
    if not path:
        return None
    try:
        status = Path(path).stat()
    except OSError:
        return None  # probably being replaced
    return status.st_mtime_ns, status.st_ino, status.st_size


def _content(option: str, path: str) -> bytes:
    if not path:
        return b""
    try:
        return read_bytes(path)
    except OSError as error:
        raise JwtKeyError(f"auth: {option} {shown_path(path)} cannot be read: {error.strerror}") from error
