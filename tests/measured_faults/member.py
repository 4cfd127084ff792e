"""A server of the harness on a machine of its own (machines.py)."""

from tests.e2e.harness import Program, Server
from tests.measured_faults.machines import machine


class MachineMember(Server):
    """It gets its settings as flags, because a file would disable the flags that its command has."""

    client_port, peer_port = 2379, 2380

    def __init__(self, number, command, folder, peer_scheme) -> None:
        self.number, self.peer_scheme = number, peer_scheme
        self.address, self.inside = machine(number)
        super().__init__(Program(command[0], (*self.inside, *command)), folder / f"m{number}", name=f"m{number}")
        self.directory.mkdir()

    def arguments(self):
        return [f"--{name}={value}" for name, value in self.config().items()]


def peer_tls(authority, issued):
    """Return the settings of mutual TLS between members."""
    own = {"peer-cert-file": issued.pem, "peer-key-file": issued.key}
    return {**own, "peer-trusted-ca-file": authority.pem, "peer-client-cert-auth": "true"}
