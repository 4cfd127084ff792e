"""Each number and switch of the configuration reaches the parts of a member that act on it.

Tests of a part pass its arguments themselves, and many defaults are equal. So they would not notice a setting that is
left out, or taken for another. A place is written as `Class.parameter.attribute`.
"""

import inspect
import os
from contextlib import closing
from operator import attrgetter
from types import SimpleNamespace

import pytest

from actcd import Node
from actcd.actors.apply.actor import ApplyActor
from actcd.actors.compactor import CompactorActor
from actcd.actors.corruption.actor import CorruptionActor
from actcd.actors.lease.actor import LeaseActor
from actcd.actors.membership.actor import MembershipActor
from actcd.actors.raft.actor import RaftActor
from actcd.actors.serve.actor import ServeActor
from actcd.actors.wal.actor import WalActor
from actcd.actors.watch import WatchActor
from actcd.config.feature_gates import GATES, GateSwitch
from actcd.config.schema import BY_NAME
from actcd.core.alarms.quota_warning import QuotaWarning
from actcd.core.apply.applier import Applier
from actcd.core.auth.tokens import SimpleTokens
from actcd.core.lease.lessor import Lessor
from actcd.core.raft.node import RaftNode
from actcd.daemon.bootstrap import storage
from actcd.daemon.process.ticker import Ticker
from actcd.net.listener import NativeListener
from actcd.net.ports import reserve_port
from actcd.net.rafthttp.client import PeerClient
from actcd.services.tokens.passwords import Passwords
from actcd.storage.leveldb import LevelDbBackend
from actcd.wal.log import WriteAheadLog
from actcd.wal.snapshots import Snapshotter

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.skipif(os.environ.get("ACTCD_TESTS") == "compiled", reason="compiled functions cannot be traced"),
]

PARTS = (
    *(ApplyActor, CompactorActor, CorruptionActor, LeaseActor, MembershipActor, RaftActor, ServeActor, WalActor),
    *(WatchActor, Applier, Lessor, LevelDbBackend, NativeListener, Passwords, PeerClient, QuotaWarning, RaftNode),
    *(SimpleTokens, Snapshotter, Ticker, WriteAheadLog),
)

NUMBERS = {
    "auth-password-characters-min": (11, "Passwords.characters_min"),
    "auth-token-ttl": (12, "SimpleTokens.ttl_s"),
    "bcrypt-cost": (6, "Passwords.cost"),
    "bootstrap-defrag-threshold-megabytes": (36, "defragment.threshold_megabytes"),
    "compact-hash-check-time": (13.0, "CorruptionActor.checks.compaction_s"),
    "compaction-batch-limit": (14, "ApplyActor.compaction.revisions_per_batch"),
    "compaction-sleep-interval": (15.0, "ApplyActor.compaction.pause_s"),
    "corrupt-check-time": (16.0, "CorruptionActor.checks.periodic_s"),
    "downgrade-check-time": (17.0, "MembershipActor.downgrade_check_s"),
    "election-timeout": (2000,),
    "grpc-keepalive-interval": (18.0, "ClientListener.limits.keepalive_interval_s"),
    "grpc-keepalive-min-time": (19.0, "ClientListener.limits.keepalive_min_time_s"),
    "grpc-keepalive-timeout": (21.0, "ClientListener.limits.keepalive_timeout_s"),
    "heartbeat-interval": (40,),
    "max-concurrent-streams": (22, "ClientListener.limits.concurrent_streams_max"),
    "max-learners": (23, "Applier.learners_max"),
    "max-request-bytes": (512 << 10, "ServeActor.options.limits.request_bytes_max"),
    "max-snapshots": (24, "Snapshotter.max_snapshots"),
    "max-txn-ops": (25, "ServeActor.options.limits.txn_ops_max"),
    "max-wals": (26, "WriteAheadLog.max_wals"),
    "quota-backend-bytes": (
        27 << 20,
        "Applier.quota.limit_bytes",
        "QuotaWarning.quota_bytes",
        "RaftActor.quota_bytes",
        "ServeActor.options.quota.limit_bytes",
    ),
    "raft-read-timeout": (28.0, "PeerClient.read_timeout_s"),
    "raft-write-timeout": (29.0, "PeerClient.write_timeout_s"),
    "snapshot-catchup-entries": (31, "RaftActor.catch_up_entries"),
    "snapshot-count": (32, "ApplyActor.snapshot.entries_max"),
    "warning-apply-duration": (33.0, "ApplyActor.slow_apply_s"),
    "warning-unary-request-duration": (34.0, "ServeActor.options.slow_request_s"),
    "watch-progress-notify-interval": (35.0, "WatchActor.progress_interval_s"),
}
"""A value that no other setting has, and the places that get it unchanged. Floats are seconds."""

DERIVED = {
    "Applier.minimum_lease_ttl_s": 3,
    "ClientListener.limits.receive_message_bytes_max": 1 << 20,
    "RaftNode.config.election_ticks": 50,
    "RaftNode.config.request_ticks": 225,
    "ServeActor.options.election_timeout_s": 2,
    "ServeActor.options.http.message_bytes_max": 1 << 20,
    "ServeActor.options.request_timeout_s": 9,
    "Ticker.period_s": 0.04,
    "WalActor.stall_s": 2,
    "WatchActor.fragment_size_bytes": 1 << 20,
}
"""Values that follow from the timeouts and `max-request-bytes` in NUMBERS."""

SWITCHES = {
    "auto-compaction-spares-old-data": ("CompactorActor.spares_old_data", True),
    "client-cert-auth": ("ServeActor.options.client_cert_auth", True),
    "client-transport-security.skip-client-san-verification": ("MetricsListener.security.address_must_fit", False),
    "enable-grpc-gateway": ("ServeActor.options.http.gateway", False),
    "enable-grpc-reflection": ("ServeActor.options.http.reflection", True),
    "initial-election-tick-advance": ("MembershipActor.ticks_ahead", 0),
    "peer-client-cert-auth": ("PeerListener.security.tls.files.client_certificate_required", True),
    "peer-skip-client-san-verification": ("PeerListener.security.address_must_fit", False),
    "pre-vote": ("RaftNode.config.pre_vote", False),
    "strict-reconfig-check": ("MembershipActor.strict", False),
    "unsafe-no-fsync": ("LevelDbBackend.durable", False),
    "CompactHashCheck": ("CorruptionActor.checks.compaction_s", 0),
    "FastLeaseKeepAlive": ("LeaseActor.fast_renewals", False),
    "InitialCorruptCheck": ("CorruptionActor.checks.initial", False),
    "LeaseCheckpoint": ("Lessor.checkpoint_interval_s", float("inf")),
    "LeaseCheckpointPersist": ("Applier.persist_checkpoints", False),
    "PriorityRequest": ("ServeActor.options.revokes_first", True),
    "StopGRPCServiceOnDefrag": ("ServeActor.options.stops_on_defragment", True),
}
"""The place of each switch and feature gate, and its value when the switch has the opposite of its default."""

NOT_FOLLOWED = {
    "have no effect": "backend-batch-interval backend-batch-limit socket-reuse-address TxnModeWriteWithSharedBuffer",
    "act on the process or its sockets": "enable-log-rotation memory-mlock pin-actors socket-reuse-port",
    "need a network": "peer-proxy-from-environment SetMemberLocalAddr",
    "belong to features with tests of their own": "auto-tls peer-auto-tls self-signed-cert-validity enable-pprof "
    "enable-distributed-tracing distributed-tracing-sampling-rate force-new-cluster members-min rebuild-damaged",
}
"""The other numbers and switches, apart from those of discovery."""

GATE_DEFAULTS = {gate.name: gate.default for gate in GATES}


class RecordedNode(Node):
    """A member with TLS that records the arguments of its parts."""

    def __init__(self, metrics_port, monkeypatch):
        super().__init__()
        self.peer_url = self.peer_url.replace("http", "https")
        self._metrics_port = metrics_port
        self._chosen, self._calls = {}, {}
        for part in PARTS:
            monkeypatch.setattr(part, "__init__", self._recording(part.__name__, part.__init__))
        monkeypatch.setattr(storage, "defragment", self._recording("defragment", storage.defragment))

    def _recording(self, name, function):
        def record(*args, **kwargs):
            bound = inspect.signature(function).bind(*args, **kwargs)
            bound.apply_defaults()
            call = SimpleNamespace(**bound.arguments)
            self._calls[role_of(call) if name == "NativeListener" else name] = call
            return function(*args, **kwargs)

        return record

    def settings(self):
        return super().settings() | {
            "auto-compaction-retention": "1h",
            "client-transport-security": {"auto-tls": True},
            "peer-transport-security": {"auto-tls": True},
            "listen-metrics-urls": f"https://127.0.0.1:{self._metrics_port}",
            "listen-peer-urls": self.peer_url,
        }

    def config(self):
        """Set the chosen values here, because some have no key in a file."""
        config = super().config()
        for name, value in self._chosen.items():
            declared = BY_NAME[name]
            section = getattr(config, declared.section)._replace(**{declared.attribute: value})
            config = config._replace(**{declared.section: section})
        return config

    def run_with(self, chosen):
        self._chosen = chosen
        self._calls.clear()
        self.start().stop()

    def value_at(self, place):
        """Return the value of *place* in the last run. The start uses earlier instances of some classes for itself."""
        name, _, path = place.partition(".")
        return attrgetter(path)(self._calls[name])


def role_of(listener):
    if listener.security is None:
        return "ClientListener"
    return "PeerListener" if listener.security.for_peers else "MetricsListener"


@pytest.fixture
def node(monkeypatch):
    with reserve_port() as metrics, closing(RecordedNode(metrics.getsockname()[1], monkeypatch)) as made:
        yield made


def test_each_number_and_switch_is_listed():
    names = {name for name, each in BY_NAME.items() if isinstance(each.setting.default, int | float)}
    listed = {*NUMBERS, *SWITCHES, *" ".join(NOT_FOLLOWED.values()).split()}
    assert listed == {name for name in (*names, *GATE_DEFAULTS) if not name.startswith("discovery-")}


def test_each_number_arrives_at_the_first_start_and_at_a_restart(node):
    expected = {place: value for value, *places in NUMBERS.values() for place in places} | DERIVED
    for start in ("first start", "restart"):
        node.run_with({name: value for name, (value, *_) in NUMBERS.items()})
        assert {place: node.value_at(place) for place in expected} == expected, start


def test_each_switch_changes_its_own_place_and_no_other(node):
    def switched():
        return {name for name, (place, value) in SWITCHES.items() if node.value_at(place) == value}

    node.run_with({})
    assert switched() == {"InitialCorruptCheck"}  # a new member has no data to check
    for name in SWITCHES:
        if name in GATE_DEFAULTS:
            node.run_with({"feature-gates": (GateSwitch(name, not GATE_DEFAULTS[name]),)})
        else:
            node.run_with({name: not BY_NAME[name].setting.default})
        assert switched() == {name}
