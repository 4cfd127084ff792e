"""Leases survive a rolling upgrade from the previous release and back, with TLS and users."""

import sys
import time
from contextlib import ExitStack, suppress

import pytest

from actcd import Client
from actcd.client.errors import EtcdError
from tests.e2e.harness import Program, wait_for
from tests.e2e.life.site import PASSWORD, PATIENCE_S, Site
from tests.e2e.upgrades.released import PREVIOUS, python_of

pytestmark = [pytest.mark.e2e, pytest.mark.upgrade, pytest.mark.long]

SHORT_S = 10
LONG_S = 900
AGE_S = 10
"""Minimum age of a long lease at its renewal. A checkpoint that is not cleared takes this much from it."""

WITH_EARLY_CHECKPOINTS = """
from actcd.cli.__main__ import main
from actcd.daemon.wiring import cluster
lessor = cluster.Lessor
cluster.Lessor = lambda **options: lessor(**options | {"checkpoint_interval_s": 1.0})
main()
"""
"""A member that writes a lease's checkpoint after one second instead of five minutes."""


def until(condition, what):
    def is_met():
        with suppress(EtcdError):  # a busy machine has elections
            if condition():
                return True
        return time.sleep(0.2)

    wait_for(is_met, PATIENCE_S, what)


class Leases(ExitStack):
    """The leases of a user who is not root. There is one client for each member, with only that endpoint."""

    def __init__(self, site, seats):
        super().__init__()
        self.root = self.enter_context(site.client(seats.by_name.values()))
        self.root.admin.add_user("user", PASSWORD)
        self.root.admin.add_role("role")
        self.root.admin.grant_permission("role", "readwrite", prefix="leased/")
        self.root.admin.grant_role("user", "role")
        login = {"ca": site.authority.pem, "user": "user", "password": PASSWORD, "timeout": PATIENCE_S}
        self.clients = {name: self.enter_context(Client(seats[name].endpoint, **login)) for name in seats.listed}
        self.keys = set()
        self.unrenewed = [self._grant(LONG_S) for _ in range(20)]
        self.short = {name: client.keep_lease(self._grant(SHORT_S)) for name, client in self.clients.items()}

    def _grant(self, ttl_s):
        lease = self.clients["a"].grant_lease(ttl_s)
        self.clients["a"].put(key := f"leased/{lease}", "x", lease=lease)
        self.keys.add(key)
        return lease

    def renew_elsewhere(self, name, at):
        """From now on, renew the short lease of the seat *name* at the seat *at*."""
        former, self.short[name] = self.short[name], self.clients[at].keep_lease(self.short[name].id)
        former.abandon()

    def _lead(self, name):
        def leads():
            [member_id] = [member.id for member in self.root.admin.members() if member.name == name]
            self.root.admin.move_leader(member_id)
            return all(status.leader_id == member_id for status in self.root.status())

        until(leads, f"{name} leads")

    def check(self, leader, successor):
        """Renew a long lease at each follower of *leader*, and see that *successor* grants the whole time."""
        self._lead(leader)
        self.root.put("expiring", "x", ttl=SHORT_S)
        until(lambda: self.root.get("expiring") is None, "a short lease without renewals expires")
        until(lambda: self.root.lease_info(self.unrenewed[-1]).remaining < LONG_S - AGE_S, "the long leases have aged")
        renewed_s = {}
        for name in self.clients.keys() - {leader}:
            lease = self.unrenewed.pop()
            renewed_s[lease] = time.monotonic()
            assert self.clients[name].renew_lease(lease) == LONG_S
        self._lead(successor)
        for client in self.clients.values():
            assert client.lease_info(self.unrenewed[0]).remaining < LONG_S - 1, "it has a checkpoint"
            for lease, since_s in renewed_s.items():
                assert client.lease_info(lease).remaining >= LONG_S - (time.monotonic() - since_s) - 1
            assert {each.key for each in client.range(prefix="leased/")} == self.keys


@pytest.mark.timeout(900)
def test_renewals_at_followers_of_either_release_count_under_leaders_of_either(tmp_path):
    old = Program("previous", (*python_of(PREVIOUS), "-c", WITH_EARLY_CHECKPOINTS))
    new = Program("actcd", (sys.executable, "-c", WITH_EARLY_CHECKPOINTS))
    with Site(tmp_path, restores_on_start=False) as site:
        seats = site.seats("production", "abc")
        for seat in seats.by_name.values():
            seat.program = old
        seats.found("abc")
        leases = site.enter_context(Leases(site, seats))
        for program in (new, old):
            for name, other in ("ac", "bc", "ca"):
                leases.renew_elsewhere(name, at=other)
                seats[name].stop()
                if program is old:  # it refuses this release's store
                    seats[name].wipe()
                seats[name].program = program
                seats[name].launch()
                seats.complete()
                leases.renew_elsewhere(name, at=name)
                if name != "c":  # a and c run different releases
                    leases.check(leader="a", successor="c")
                    leases.check(leader="c", successor="a")
        leases.check(leader="a", successor="c")
