"""Why a connection to a peer has failed, in the words of operators instead of Python's."""

from __future__ import annotations

import os
import socket
import ssl
from typing import Final

TLS_FAILED: Final = "TLS failed"
"""Begins each cause which shows that the peer runs."""
CLOSED: Final = "the peer closed the connection"
CLOSED_AFTER_HANDSHAKE: Final = "the peer closed the connection after the handshake"
"""Members do that when they stop, and when a certificate lacks the address of its sender."""


def cause_of(error: BaseException | None) -> str:
    """Return the cause of *error*. None stands for an orderly end."""
    match error:
        case None | ssl.SSLEOFError() | ssl.SSLZeroReturnError() | ConnectionResetError() | BrokenPipeError():
            return CLOSED
        case ssl.SSLCertVerificationError():
            return f"{TLS_FAILED}: the peer's certificate is not accepted here: {error.verify_message}"
        case ssl.SSLError():
            return f"{TLS_FAILED}: {_tls_cause(error)}"
        case TimeoutError():
            return "no response in time"
        case socket.gaierror():
            return f"its host name cannot be resolved: {error.strerror}"
        case OSError() if error.errno:
            return os.strerror(error.errno).lower()
        case _:
            return str(error) or type(error).__name__


def cause_after_handshake(error: BaseException | None) -> str:
    """Return why a connection with TLS has ended before any data."""
    cause = cause_of(error)
    return CLOSED_AFTER_HANDSHAKE if cause == CLOSED else cause


def _tls_cause(error: ssl.SSLError) -> str:
    reason = (getattr(error, "reason", None) or str(error)).lower().replace("_", " ")
    alert = reason.partition("alert ")[2]
    if "certificate" in alert or alert == "unknown ca":
        return f"the peer rejects this member's certificate: {alert}"
    return "the peer does not use TLS" if reason == "wrong version number" else reason
