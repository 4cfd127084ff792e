"""A cluster whose members all serve clients at one port, each at an address of its own, as pods do.  Needs Linux."""

from contextlib import closing, contextmanager

from tests.e2e.cluster import Cluster
from tests.e2e.harness import reserve_port

NAME = "etcd.test"


class NamedCluster(Cluster):
    port = 0
    scheme = "http"

    @property
    def endpoint(self):
        return f"{self.scheme}://{NAME}:{self.port}"

    def address_of(self, member):
        return f"127.0.0.{11 + self.members.index(member)}"

    def _configure(self, state, members):
        super()._configure(state, members)
        for member in members:
            urls = f"http://{member.endpoint},{self.scheme}://{self.address_of(member)}:{self.port}"
            member.settings = {**member.settings, "listen-client-urls": urls}


@contextmanager
def named_cluster(directory, names, settings, programs=(), scheme="http"):
    """Start three members, and publish their addresses as NAME."""
    with closing(reserve_port()) as reservation, closing(NamedCluster(directory, programs, settings)) as cluster:
        cluster.port, cluster.scheme = reservation.getsockname()[1], scheme
        cluster.found(3)
        names.publish(NAME, *map(cluster.address_of, cluster.members))
        yield cluster
