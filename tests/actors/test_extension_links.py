"""The sockets between an extension and its member."""

import socket

from actcd.actors.extensions.links import Links


class Stopped:
    def tell(self, _message):
        pass


def test_a_connection_to_a_stopped_member_ends_without_a_warning(recwarn):
    with Links(1, Stopped(), {})._dial("extension") as ours:
        assert ours.recv(1, socket.MSG_DONTWAIT) == b""
    assert not recwarn.list
