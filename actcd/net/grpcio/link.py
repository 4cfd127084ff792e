"""The connections from relays to grpcio.  Each takes two descriptors: ours, and that of grpcio."""

from __future__ import annotations

import asyncio
import os
from contextlib import ExitStack
from typing import TYPE_CHECKING, Final

from actcd.net import supervision
from actcd.net.mux import NO_DESCRIPTORS

if TYPE_CHECKING:
    import socket

    from actcd.net.grpcio.address import PrivateAddress
    from actcd.net.grpcio.relay import Relay

CONNECTING_MAX: Final = 16
"""Links that grpcio has not accepted yet.  Further ones wait, because a full backlog would refuse them."""


class Links:
    """The links of one listener.  They take no descriptor above *descriptor_max*, unless that is 0."""

    def __init__(self, address: PrivateAddress, descriptor_max: int) -> None:
        self.loop = asyncio.get_running_loop()
        self.relays: dict[bytes, Relay] = {}
        """By the names that grpcio gives to its peers."""
        self._address = address
        self._descriptor_max = descriptor_max
        self._waiting: dict[Link, None] = {}
        self._connecting: set[Link] = set()

    def add(self, link: Link) -> None:
        self._waiting[link] = None
        self.loop.call_soon(self._connect)

    def settle(self, link: Link) -> None:
        """Let the next link connect: *link* is accepted or closed."""
        self._waiting.pop(link, None)
        self._connecting.discard(link)
        if self._waiting:
            self.loop.call_soon(self._connect)

    def _connect(self) -> None:
        if self._waiting and len(self._connecting) < CONNECTING_MAX:
            link = next(iter(self._waiting))
            del self._waiting[link]
            self._connecting.add(link)
            supervision.run(link.relay.abort, link.connect, self._address)

    def expect_room(self, descriptor: int) -> None:
        """Raise OSError unless grpcio can accept all connecting links.  It hides its descriptors, so we try some."""
        with ExitStack() as tried:
            for _ in range(len(self._connecting) if self._descriptor_max else 0):
                spare = os.dup(descriptor)
                tried.callback(os.close, spare)
                if spare > self._descriptor_max:
                    raise OSError(NO_DESCRIPTORS)


class Link:
    """Sends and receives bytes for *relay*."""

    def __init__(self, links: Links, relay: Relay) -> None:
        self.relay = relay
        self.unsent_bytes = 0
        self._unsent: list[bytes | memoryview] = []
        self._links = links
        self._socket: socket.socket | None = None
        self._name = b""
        self._is_accepted = self._is_reading = self._is_full = False
        links.add(self)

    def connect(self, address: PrivateAddress) -> None:
        try:
            self._socket, self._name = address.connect()
            self._links.expect_room(self._socket.fileno())
        except OSError as error:
            self.relay.refuse(str(error))
            return
        self._links.relays[self._name] = self.relay
        self.set_reading(True)

    def set_reading(self, is_reading: bool) -> None:
        is_reading = is_reading or not self._is_accepted  # other links wait for that
        if self._socket is not None and is_reading != self._is_reading:
            self._is_reading = is_reading
            if is_reading:
                self._links.loop.add_reader(self._socket.fileno(), supervision.run, self.relay.abort, self._read)
            else:
                self._links.loop.remove_reader(self._socket.fileno())

    def _read(self) -> None:
        assert self._socket is not None
        buffer = self.relay.server.hurried_buffer
        try:
            size_bytes = self._socket.recv_into(buffer)
        except BlockingIOError:
            return
        except OSError:
            size_bytes = 0
        if not size_bytes:
            self.relay.close()
        elif self._is_accepted or self._accept(self._socket):
            self.relay.link_received(bytes(buffer[:size_bytes]))

    def _accept(self, own: socket.socket) -> bool:
        try:
            self._links.expect_room(own.fileno())  # new clients may have taken that room before grpcio did
        except OSError as error:
            self.relay.refuse(str(error))
            return False
        self._is_accepted = True
        self._links.settle(self)
        return True

    def send(self, data: bytes) -> None:
        """Queue *data* for the next flush."""
        self._unsent.append(data)
        self.unsent_bytes += len(data)

    def flush(self) -> None:
        if not self._unsent or self._is_full or self._socket is None:
            return
        data = self._unsent[0] if len(self._unsent) == 1 else b"".join(self._unsent)
        self._unsent.clear()
        try:
            self.unsent_bytes -= self._socket.send(data)
        except BlockingIOError:
            pass
        except OSError:  # grpcio has closed the link, which a read reports after its last frames
            self.unsent_bytes = 0
        if self.unsent_bytes:
            self._unsent.append(memoryview(data)[-self.unsent_bytes :])
            self._is_full = True
            self._links.loop.add_writer(self._socket.fileno(), supervision.run, self.relay.abort, self._write_on)

    def _write_on(self) -> None:
        assert self._socket is not None
        self._is_full = False
        self._links.loop.remove_writer(self._socket.fileno())
        self.relay.flush()

    def close(self) -> None:
        """Disconnect, which cancels the calls in grpcio."""
        self._links.settle(self)
        self._links.relays.pop(self._name, None)
        own, self._socket = self._socket, None
        if own is not None:
            self._links.loop.remove_reader(own.fileno())
            self._links.loop.remove_writer(own.fileno())
            own.close()
