"""Each setting reaches the parts of a member that act on it.

Tests of a part pass its arguments themselves, and many defaults are equal. So they would not notice a setting that is
left out, or taken for another. arrivals.py explains the tables.
"""

from contextlib import closing
from types import SimpleNamespace

import pytest
import structlog

from actcd import Node
from actcd.actors.apply.actor import ApplyActor
from actcd.actors.compactor import CompactorActor
from actcd.actors.corruption.actor import CorruptionActor
from actcd.actors.lease.actor import LeaseActor
from actcd.actors.membership.actor import MembershipActor
from actcd.actors.peer_transport.actor import PeerTransportActor
from actcd.actors.publisher import PublishActor
from actcd.actors.raft.actor import RaftActor
from actcd.actors.serve.actor import ServeActor
from actcd.actors.wal.actor import WalActor
from actcd.actors.watch import WatchActor
from actcd.client.blocking.caller import Caller
from actcd.client.endpoints import read_endpoint
from actcd.config.feature_gates import GATES, GateSwitch
from actcd.config.schema import BY_NAME
from actcd.core.alarms.quota_warning import QuotaWarning
from actcd.core.apply.applier import Applier
from actcd.core.auth.tokens import SimpleTokens
from actcd.core.lease.lessor import Lessor
from actcd.core.membership import member
from actcd.core.mvcc.upkeep.auto_compaction import PeriodicSchedule, RevisionSchedule
from actcd.core.raft.node import RaftNode
from actcd.core.seats.listed import Seat
from actcd.core.version import RELEASES
from actcd.daemon import server
from actcd.daemon.bootstrap import storage
from actcd.daemon.bootstrap.discovery import find_peers
from actcd.daemon.discovery.cancellation import Cancelled
from actcd.daemon.discovery.v2 import V2Registry
from actcd.daemon.discovery.v3 import V3Registry
from actcd.daemon.process import run
from actcd.daemon.process.ticker import Ticker
from actcd.daemon.seats import process
from actcd.daemon.tls import load
from actcd.net.grpcio.listener import GrpcioListener
from actcd.net.listener import NativeListener
from actcd.net.ports import reserve_port
from actcd.net.rafthttp.client import PeerClient
from actcd.services.tokens.passwords import Passwords
from actcd.services.tokens.provider import NopTokenProvider
from actcd.storage.leveldb import LevelDbBackend
from actcd.wal.background_sync import THREAD
from actcd.wal.log import WriteAheadLog
from actcd.wal.snapshots import Snapshotter
from tests.e2e.given_settings import as_config, as_file
from tests.e2e.process.arrivals import Recorder, chosen_in, covered_by, expected_by, needs_sources
from tests.e2e.security import barriers

pytestmark = [pytest.mark.e2e, needs_sources]

PARTS = (
    *(ApplyActor, CompactorActor, CorruptionActor, LeaseActor, MembershipActor, RaftActor, ServeActor, WalActor),
    *(WatchActor, Applier, Lessor, LevelDbBackend, NativeListener, Passwords, PeerClient, QuotaWarning, RaftNode),
    *(SimpleTokens, Snapshotter, Ticker, WriteAheadLog, PeriodicSchedule, RevisionSchedule, PublishActor),
    *(PeerTransportActor, (storage, "defragment"), (member, "member_id_of"), (load, "self_signed")),
    *((server, "listen"), (server, "take")),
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
    "self-signed-cert-validity": (37, "self_signed.validity_years"),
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
    "PeriodicSchedule.period_s": 3600,
    "RaftNode.config.election_ticks": 50,
    "RaftNode.config.request_ticks": 225,
    "ServeActor.options.election_timeout_s": 2,
    "ServeActor.options.http.message_bytes_max": 1 << 20,
    "ServeActor.options.request_timeout_s": 9,
    "Ticker.period_s": 0.04,
    "WalActor.stall_s": 2,
    "WatchActor.fragment_size_bytes": 1 << 20,
}
"""Values that follow from the timeouts and `max-request-bytes` in NUMBERS, and from RecordedNode's retention."""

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
    "socket-reuse-port": ("listen.reuse_port", True),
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

VERSIONED = ("MembershipActor", "PeerTransportActor.identity", "PublishActor", "ServeActor.options")
PEER_URL = "https://192.0.2.1:1"
"""SetMemberLocalAddr ignores loopback addresses. A lone member does not connect to its own URL."""

TEXTS = {
    "advertise-client-urls": ("http://127.0.0.1:1", {"PublishActor.client_urls": ("http://127.0.0.1:1",)}),
    "auth-token": ("", {"ServeActor.tokens.__class__": NopTokenProvider}),
    "auto-compaction-mode": ("revision", {"CompactorActor.schedule.__class__": RevisionSchedule}),
    "auto-compaction-retention": ("38", {"RevisionSchedule.retention": 38}),
    "data-dir": ("data", "take.path"),
    "emulated-version": ("3.6", {f"{part}.server_version": RELEASES["3.6"] for part in VERSIONED}),
    "engine": ("grpcio", {"ClientListener.self.__class__": GrpcioListener}),
    "feature-gates": ("SetMemberLocalAddr=true", {"PeerClient.local_address": "192.0.2.1"}),
    "initial-advertise-peer-urls": (PEER_URL, {"PeerTransportActor.identity.peer_urls": (PEER_URL,)}),
    "initial-cluster": (f"m={PEER_URL}", {"member_id_of.peer_urls": (PEER_URL,)}),
    "initial-cluster-token": ("t", "member_id_of.token"),
    "log-sync": ("thread", {"WalActor.background.name": THREAD}),
    "metrics": ("extensive", {"ServeActor.options.http.timed": True}),
    "name": ("m", "PublishActor.name"),
    "wal-dir": ("log", "take.wal_dir"),
}
"""Texts and lists, in the form of expected_by()."""

SEATS = {
    "found-cluster": ("never", {"SeatEnv.policy.founds": False}),
    "members": ("m=http://127.0.0.1:3", {"SeatEnv.own.listed": (Seat("m", "http://127.0.0.1:3"),)}),
    "members-min": (5, "SeatEnv.policy.voters_min"),
    "rebuild-damaged": (False, "SeatEnv.policy.rebuilds"),
}

DISCOVERY_V3 = {
    "discovery-config.client.max-recv-bytes": (4100, "V3Registry.service.receive_bytes_max"),
    "discovery-config.client.max-request-bytes": (4200, "V3Registry.service.send_bytes_max"),
    "discovery-config.client.auth.token": ("secret", "Caller.login.token"),
    "discovery-dial-timeout": ("43s", {"Caller.settings.connect_timeout_s": 43}),
    "discovery-endpoints": (["127.0.0.1:1"], {"V3Registry.service.endpoints": ("127.0.0.1:1",)}),
    "discovery-insecure-transport": (False, {"Caller.settings.endpoints": [read_endpoint("127.0.0.1:1", tls=True)]}),
    "discovery-keepalive-time": ("44s", {"Caller.settings.limits.ping_after_s": 44}),
    "discovery-keepalive-timeout": ("45s", {"Caller.settings.limits.ping_timeout_s": 45}),
    "discovery-request-timeout": ("46s", {"Caller.settings.timeout_s": 46}),
    "discovery-token": ("t", "V3Registry.token"),
}
DISCOVERY_V2 = {
    "discovery": ("http://127.0.0.1:1/t", "V2Registry.url"),
    "discovery-proxy": ("http://127.0.0.1:2", "V2Registry.proxy"),
}

OWN_TESTS = {
    "e2e/clusters/test_cluster.py": {
        "test_a_new_member_gets_a_snapshot_and_votes_after_its_promotion": "initial-cluster-state"
    },
    "e2e/clusters/test_discovery.py": {
        "test_members_find_each_other_through_an_etcd": "discovery-user discovery-password",
        "test_members_find_each_other_through_dns": "discovery-srv discovery-srv-name",
    },
    "e2e/commands/test_usage.py": {"test_a_prefix_with_too_much_history_is_refused_until_a_compaction": "limits"},
    "e2e/extensions/test_extensions.py": {"test_extensions_work_as_in_the_tutorial": "extensions"},
    "e2e/monitoring/test_pages.py": {"test_profiles_are_served_if_enabled": "enable-pprof"},
    "e2e/monitoring/test_tracing.py": {
        "test_calls_are_child_spans_of_sampled_clients": "enable-distributed-tracing distributed-tracing-address "
        "distributed-tracing-service-name distributed-tracing-instance-id",
        "test_calls_without_a_parent_are_sampled_at_the_rate": "distributed-tracing-sampling-rate",
    },
    "e2e/process/test_containers.py": {
        "test_members_and_commands_follow_the_proxy_only_if_asked": "peer-proxy-from-environment"
    },
    "e2e/process/test_reload.py": {"test_the_log_level_changes_without_a_restart": "log-level"},
    "e2e/process/test_settings_arrive.py": {
        "test_each_text_and_list_arrives": "SetMemberLocalAddr",
        "test_a_member_that_cannot_lock_its_memory_does_not_start": "memory-mlock",
    },
    "e2e/process/test_threads.py": {
        "test_each_actor_of_an_embedded_member_has_a_thread_that_ends_with_it": "dispatcher",
        "test_only_the_actors_are_pinned_and_no_two_members_share_a_cpu": "pin-actors",
    },
    "e2e/proxies/test_proxy_on.py": {
        "test_a_readonly_proxy_finds_its_peers_in_dns_and_applies_its_rules_to_json": "proxy"
    },
    "e2e/recovery/test_force_new_cluster.py": {"test_the_last_member_continues_alone": "force-new-cluster"},
    "e2e/security/test_barriers.py": {
        "test_each_barrier_refuses_its_caller_at_each_listener": "listen-client-urls listen-client-http-urls "
        f"listen-metrics-urls listen-peer-urls {' '.join(barriers.SETTINGS)}",
        "test_outgoing_connections_verify_the_server_and_show_their_certificate": "peer-client-cert-file "
        "peer-client-key-file discovery-cacert discovery-cert discovery-key discovery-insecure-skip-tls-verify "
        "discovery-config.client.secure.server-name",
    },
    "e2e/security/test_initial_root.py": {
        "test_seats_serve_nobody_without_a_login_and_are_archived": "initial-root-password-file"
    },
    "e2e/security/test_tls.py": {"test_automatic_certificates_work_with_etcd": "auto-tls peer-auto-tls"},
    "unit/daemon/logging/test_log_outputs.py": {
        "test_the_logger_rotates_where_asked": "enable-log-rotation log-rotation-config-json"
    },
    "unit/daemon/logging/test_logs.py": {
        "test_every_output_gets_every_line": "log-outputs",
        "test_format_follows_the_terminal_unless_given": "log-format",
    },
}
"""The tests that show the effect of the other settings."""

WITHOUT_EFFECT = {
    *(name for name, each in BY_NAME.items() if each.setting.meaning.startswith("Accepted for compatibility")),
    *(gate.name for gate in GATES if not gate.has_effect),
    "client-key-file",  # belongs to client-cert-file, which has no effect
    "discovery-fallback",  # only its default is supported
}

GATE_DEFAULTS = {gate.name: gate.default for gate in GATES}


class RecordedNode(Node):
    """A member with TLS that records the arguments of its parts."""

    def __init__(self, metrics_port, monkeypatch):
        super().__init__()
        self.peer_url = self.peer_url.replace("http", "https")
        self._metrics_port = metrics_port
        self._chosen, self.in_file = {}, {}
        self.recorder = Recorder(monkeypatch, PARTS, NativeListener=role_of)

    def settings(self):
        return super().settings() | {
            "auto-compaction-retention": "1h",
            "client-transport-security": {"auto-tls": True},
            "peer-transport-security": {"auto-tls": True},
            "listen-metrics-urls": f"https://127.0.0.1:{self._metrics_port}",
            "listen-peer-urls": self.peer_url,
            **self.in_file,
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
        self.recorder.calls.clear()
        self.start().stop()


def role_of(listener):
    if listener.security is None:
        return "ClientListener"
    return "PeerListener" if listener.security.for_peers else "MetricsListener"


@pytest.fixture
def node(monkeypatch):
    with reserve_port() as metrics, closing(RecordedNode(metrics.getsockname()[1], monkeypatch)) as made:
        yield made


def test_each_setting_has_a_check_or_no_effect():
    checked = {*NUMBERS, *SWITCHES, *TEXTS, *SEATS, *DISCOVERY_V3, *DISCOVERY_V2, *covered_by(OWN_TESTS)}
    assert checked == {*BY_NAME, *GATE_DEFAULTS} - WITHOUT_EFFECT


def test_each_number_arrives_at_the_first_start_and_at_a_restart(node):
    expected = expected_by(NUMBERS) | DERIVED
    for start in ("first start", "restart"):
        node.run_with(chosen_in(NUMBERS))
        assert node.recorder.values_at(expected) == expected, start


def test_each_switch_changes_its_own_place_and_no_other(node):
    def switched():
        return {name for name, (place, value) in SWITCHES.items() if node.recorder.value_at(place) == value}

    node.run_with({})
    assert switched() == {"InitialCorruptCheck"}  # a new member has no data to check
    for name in SWITCHES:
        if name in GATE_DEFAULTS:
            node.run_with({"feature-gates": (GateSwitch(name, not GATE_DEFAULTS[name]),)})
        else:
            node.run_with({name: not BY_NAME[name].setting.default})
        assert switched() == {name}


def test_each_text_and_list_arrives(node, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    node.in_file = as_file(chosen_in(TEXTS))
    node.run_with({})
    assert node.recorder.values_at(expected_by(TEXTS)) == expected_by(TEXTS)


def cancel(*_arguments):
    """Replaces the step that would open sockets."""
    raise Cancelled


@pytest.mark.parametrize("name", SEATS)
def test_each_setting_of_the_list_changes_its_own_place_and_no_other(tmp_path, monkeypatch, name):
    monkeypatch.setattr(process, "lobby", cancel)
    recorder = Recorder(monkeypatch, [(process, "SeatEnv")])
    config = as_config({"name": "m", "data-dir": tmp_path, "members": "m=http://127.0.0.1:2", name: SEATS[name][0]})
    no_signal = SimpleNamespace(came=lambda: False, wakes=lambda _: None)
    with pytest.raises(Cancelled):
        process.SeatProcess(config, structlog.get_logger(), no_signal, None, None).run()
    assert recorder.arrived(SEATS) == {name}


@pytest.mark.parametrize("table", [DISCOVERY_V3, DISCOVERY_V2], ids=["v3", "v2"])
def test_each_setting_of_discovery_arrives(monkeypatch, table):
    recorder = Recorder(monkeypatch, [Caller, V2Registry, V3Registry])
    with pytest.raises(Cancelled):
        find_peers(as_config(chosen_in(table)), SimpleNamespace(wait_for=cancel))
    assert recorder.values_at(expected_by(table)) == expected_by(table)


def test_a_member_that_cannot_lock_its_memory_does_not_start(monkeypatch):
    """The system call is replaced, because its result depends on the user's limits."""

    def refuse():
        raise PermissionError

    monkeypatch.setattr(run, "lock_memory", refuse)
    for name in ("raise_limit", "limit_table_descriptors", "lower_merge_priority", "launch"):
        monkeypatch.setattr(run, name, lambda *_: None)
    with pytest.raises(server.StartError, match="cannot lock memory"):
        run.serve(as_config({"memory-mlock": True}), structlog.get_logger(), None)
