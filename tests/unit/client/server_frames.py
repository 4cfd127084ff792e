"""A server's frames for the client's HTTP/2."""

from actcd.client.http2 import Call, Connection
from actcd.net.http2 import frames


def greeted(**settings: int) -> Connection:
    """A connection whose server has greeted."""
    connection = Connection()
    values = {getattr(frames, f"SETTINGS_{name.upper()}"): value for name, value in settings.items()}
    connection.receive(frames.settings_frame(values))
    connection.take_output()
    return connection


def data(call: Call, payload: bytes) -> bytes:
    """A DATA frame."""
    return frames.frame(frames.DATA, 0, call.id, payload)


def message(text: bytes, compressed: int = 0) -> bytes:
    """A gRPC message."""
    return bytes((compressed,)) + len(text).to_bytes(4, "big") + text
