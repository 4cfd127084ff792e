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
from actcd.config.load import Loaded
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
from tests.e2e.process.arrivals import Recorder, Row, chosen_in, covered_by, expected_by
from tests.e2e.security import barriers
from tests.support.sources import needs_sources

pytestmark = [pytest.mark.e2e, needs_sources]

CLASSES = (
    Applier,
    ApplyActor,
    CompactorActor,
    CorruptionActor,
    LeaseActor,
    Lessor,
    LevelDbBackend,
    MembershipActor,
    NativeListener,
    Passwords,
    PeerClient,
    PeerTransportActor,
    PeriodicSchedule,
    PublishActor,
    QuotaWarning,
    RaftActor,
    RaftNode,
    RevisionSchedule,
    ServeActor,
    SimpleTokens,
    Snapshotter,
    Ticker,
    WalActor,
    WatchActor,
    WriteAheadLog,
)
FUNCTIONS = (
    (storage, "defragment"),
    (member, "member_id_of"),
    (load, "self_signed"),
    (server, "listen"),
    (server, "take"),
)

NUMBERS = {
    "auth-password-characters-min": Row(11, {"Passwords.characters_min": 11}),
    "auth-token-ttl": Row(12, {"SimpleTokens.ttl_s": 12}),
    "bcrypt-cost": Row(6, {"Passwords.cost": 6}),
    "bootstrap-defrag-threshold-megabytes": Row(36, {"defragment.threshold_megabytes": 36}),
    "compact-hash-check-time": Row(13.0, {"CorruptionActor.checks.compaction_s": 13.0}),
    "compaction-batch-limit": Row(14, {"ApplyActor.compaction.revisions_per_batch": 14}),
    "compaction-sleep-interval": Row(15.0, {"ApplyActor.compaction.pause_s": 15.0}),
    "corrupt-check-time": Row(16.0, {"CorruptionActor.checks.periodic_s": 16.0}),
    "downgrade-check-time": Row(17.0, {"MembershipActor.downgrade_check_s": 17.0}),
    "election-timeout": Row(2000, {}),  # its places are in DERIVED
    "grpc-keepalive-interval": Row(18.0, {"ClientListener.limits.keepalive_interval_s": 18.0}),
    "grpc-keepalive-min-time": Row(19.0, {"ClientListener.limits.keepalive_min_time_s": 19.0}),
    "grpc-keepalive-timeout": Row(21.0, {"ClientListener.limits.keepalive_timeout_s": 21.0}),
    "heartbeat-interval": Row(40, {}),  # its places are in DERIVED
    "max-concurrent-streams": Row(22, {"ClientListener.limits.concurrent_streams_max": 22}),
    "max-learners": Row(23, {"Applier.learners_max": 23}),
    "max-request-bytes": Row(512 << 10, {"ServeActor.options.limits.request_bytes_max": 512 << 10}),
    "max-snapshots": Row(24, {"Snapshotter.max_snapshots": 24}),
    "max-txn-ops": Row(25, {"ServeActor.options.limits.txn_ops_max": 25}),
    "max-wals": Row(26, {"WriteAheadLog.max_wals": 26}),
    "quota-backend-bytes": Row(
        27 << 20,
        {
            "Applier.quota.limit_bytes": 27 << 20,
            "QuotaWarning.quota_bytes": 27 << 20,
            "RaftActor.quota_bytes": 27 << 20,
            "ServeActor.options.quota.limit_bytes": 27 << 20,
        },
    ),
    "raft-read-timeout": Row(28.0, {"PeerClient.read_timeout_s": 28.0}),
    "raft-write-timeout": Row(29.0, {"PeerClient.write_timeout_s": 29.0}),
    "self-signed-cert-validity": Row(37, {"self_signed.validity_years": 37}),
    "snapshot-catchup-entries": Row(31, {"RaftActor.catch_up_entries": 31}),
    "snapshot-count": Row(32, {"ApplyActor.snapshot.entries_max": 32}),
    "warning-apply-duration": Row(33.0, {"ApplyActor.slow_apply_s": 33.0}),
    "warning-unary-request-duration": Row(34.0, {"ServeActor.options.slow_request_s": 34.0}),
    "watch-progress-notify-interval": Row(35.0, {"WatchActor.progress_interval_s": 35.0}),
}
"""A value that no other setting has, and the places that get it unchanged. Floats are seconds."""

DERIVED = {
    "Applier.minimum_lease_ttl_s": 3,
    "ClientListener.limits.receive_message_bytes_max": 1 << 20,
    "LeaseActor.extend_s": 2,
    "LeaseActor.pause_s": 1,
    "MembershipActor.timeout_s": 9,
    "PeerTransportActor.timeout_s": 9,
    "PeriodicSchedule.period_s": 3600,
    "RaftActor.held_s_max": 9,
    "RaftActor.tick_s": 0.04,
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
    "advertise-client-urls": Row("http://127.0.0.1:1", {"PublishActor.client_urls": ("http://127.0.0.1:1",)}),
    "auth-token": Row("", {"ServeActor.tokens.__class__": NopTokenProvider}),
    "auto-compaction-mode": Row("revision", {"CompactorActor.schedule.__class__": RevisionSchedule}),
    "auto-compaction-retention": Row("38", {"RevisionSchedule.retention": 38}),
    "data-dir": Row("data", {"take.path": "data"}),
    "emulated-version": Row("3.6", {f"{part}.server_version": RELEASES["3.6"] for part in VERSIONED}),
    "engine": Row("grpcio", {"ClientListener.self.__class__": GrpcioListener}),
    "feature-gates": Row("SetMemberLocalAddr=true", {"PeerClient.local_address": "192.0.2.1"}),
    "initial-advertise-peer-urls": Row(PEER_URL, {"PeerTransportActor.identity.peer_urls": (PEER_URL,)}),
    "initial-cluster": Row(f"m={PEER_URL}", {"member_id_of.peer_urls": (PEER_URL,)}),
    "initial-cluster-token": Row("t", {"member_id_of.token": "t"}),
    "log-sync": Row("thread", {"WalActor.background.name": THREAD}),
    "metrics": Row("extensive", {"ServeActor.options.http.timed": True}),
    "name": Row("m", {"PublishActor.name": "m"}),
    "wal-dir": Row("log", {"take.wal_dir": "log"}),
}
"""Texts and lists."""

SEATS = {
    "found-cluster": Row("never", {"SeatEnv.policy.founds": False}),
    "members": Row("m=http://127.0.0.1:3", {"SeatEnv.own.listed": (Seat("m", "http://127.0.0.1:3"),)}),
    "members-min": Row(5, {"SeatEnv.policy.voters_min": 5}),
    "rebuild-damaged": Row(False, {"SeatEnv.policy.rebuilds": False}),
}

DISCOVERY_V3 = {
    "discovery-config.client.max-recv-bytes": Row(4100, {"V3Registry.service.receive_bytes_max": 4100}),
    "discovery-config.client.max-request-bytes": Row(4200, {"V3Registry.service.send_bytes_max": 4200}),
    "discovery-config.client.auth.token": Row("secret", {"Caller.login.token": "secret"}),
    "discovery-dial-timeout": Row("43s", {"Caller.settings.connect_timeout_s": 43}),
    "discovery-endpoints": Row(["127.0.0.1:1"], {"V3Registry.service.endpoints": ("127.0.0.1:1",)}),
    "discovery-insecure-transport": Row(False, {"Caller.settings.endpoints": [read_endpoint("127.0.0.1:1", tls=True)]}),
    "discovery-keepalive-time": Row("44s", {"Caller.settings.limits.ping_after_s": 44}),
    "discovery-keepalive-timeout": Row("45s", {"Caller.settings.limits.ping_timeout_s": 45}),
    "discovery-request-timeout": Row("46s", {"Caller.settings.timeout_s": 46}),
    "discovery-token": Row("t", {"V3Registry.token": "t"}),
}
DISCOVERY_V2 = {
    "discovery": Row("http://127.0.0.1:1/t", {"V2Registry.url": "http://127.0.0.1:1/t"}),
    "discovery-proxy": Row("http://127.0.0.1:2", {"V2Registry.proxy": "http://127.0.0.1:2"}),
}

OWN_TESTS = {
    "e2e/clusters/test_cluster.py": {
        "test_a_new_member_gets_a_snapshot_and_votes_after_its_promotion": ["initial-cluster-state"]
    },
    "e2e/clusters/test_discovery.py": {
        "test_members_find_each_other_through_an_etcd": ["discovery-user", "discovery-password"],
        "test_members_find_each_other_through_dns": ["discovery-srv", "discovery-srv-name"],
    },
    "e2e/commands/test_usage.py": {"test_a_prefix_with_too_much_history_is_refused_until_a_compaction": ["limits"]},
    "e2e/extensions/test_extensions.py": {"test_extensions_work_as_in_the_tutorial": ["extensions"]},
    "e2e/monitoring/test_pages.py": {"test_profiles_are_served_if_enabled": ["enable-pprof"]},
    "e2e/monitoring/test_tracing.py": {
        "test_calls_are_child_spans_of_sampled_clients": [
            "enable-distributed-tracing",
            "distributed-tracing-address",
            "distributed-tracing-service-name",
            "distributed-tracing-instance-id",
        ],
        "test_calls_without_a_parent_are_sampled_at_the_rate": ["distributed-tracing-sampling-rate"],
    },
    "e2e/process/test_containers.py": {
        "test_members_and_commands_follow_the_proxy_only_if_asked": ["peer-proxy-from-environment"]
    },
    "e2e/process/test_reload.py": {"test_the_log_level_changes_without_a_restart": ["log-level"]},
    "e2e/process/test_settings_arrive.py": {
        "test_each_text_and_list_arrives": ["SetMemberLocalAddr"],
        "test_a_member_that_cannot_lock_its_memory_does_not_start": ["memory-mlock"],
    },
    "e2e/process/test_threads.py": {
        "test_each_actor_of_an_embedded_member_has_a_thread_that_ends_with_it": ["dispatcher"],
        "test_only_the_actors_are_pinned_and_no_two_members_share_a_cpu": ["pin-actors"],
    },
    "e2e/proxies/test_proxy_on.py": {
        "test_a_readonly_proxy_finds_its_peers_in_dns_and_applies_its_rules_to_json": ["proxy"]
    },
    "e2e/recovery/test_force_new_cluster.py": {"test_the_last_member_continues_alone": ["force-new-cluster"]},
    "e2e/security/test_barriers.py": {
        "test_each_barrier_refuses_its_caller_at_each_listener": [
            "listen-client-urls",
            "listen-client-http-urls",
            "listen-metrics-urls",
            "listen-peer-urls",
            *barriers.SETTINGS,
        ],
        "test_the_setting_certificates_admits_only_users_as_clients_and_only_members_as_peers": ["certificates"],
        "test_outgoing_connections_verify_the_server_and_show_their_certificate": [
            "peer-client-cert-file",
            "peer-client-key-file",
            "discovery-cacert",
            "discovery-cert",
            "discovery-key",
            "discovery-insecure-skip-tls-verify",
            "discovery-config.client.secure.server-name",
        ],
    },
    "e2e/security/test_initial_root.py": {
        "test_seats_serve_nobody_without_a_login_and_are_archived": ["initial-root-password-file"]
    },
    "e2e/security/test_tls.py": {"test_automatic_certificates_work_with_etcd": ["auto-tls", "peer-auto-tls"]},
    "unit/daemon/logging/test_log_outputs.py": {
        "test_the_logger_rotates_where_asked": ["enable-log-rotation", "log-rotation-config-json"]
    },
    "unit/daemon/logging/test_logs.py": {
        "test_every_output_gets_every_line": ["log-outputs"],
        "test_format_follows_the_terminal_unless_given": ["log-format"],
    },
}
"""The tests that show the effect of the other settings."""

WITHOUT_EFFECT = {
    *(name for name, each in BY_NAME.items() if each.setting.meaning.startswith("Accepted for compatibility")),
    *(gate.name for gate in GATES if not gate.has_effect),
    "client-key-file",  # belongs to client-cert-file, which has no effect
    "discovery-fallback",  # only its default is supported
}

SILENT_WITHOUT_EFFECT = {
    "client-key-file": "client-cert-file warns for both",
    "discovery-fallback": "only its default is supported",
    "logger": "other values than its default are refused",
    "socket-reuse-address": "listeners always have this option, as in Go",
}
"""The reasons why these settings need no warning."""

GATE_DEFAULTS = {gate.name: gate.default for gate in GATES}


class RecordedNode(Node):
    """A member with TLS that records the arguments of its parts."""

    def __init__(self, metrics_port, monkeypatch):
        super().__init__()
        self.peer_url = self.peer_url.replace("http", "https")
        self._metrics_port = metrics_port
        self._chosen = {}
        self.in_file = {}
        self.recorder = Recorder(monkeypatch, CLASSES, FUNCTIONS, roles={NativeListener: role_of})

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
    assert checked == {*BY_NAME, *GATE_DEFAULTS} - WITHOUT_EFFECT, "give each new setting a row in a table of this file"


def test_a_setting_without_effect_warns():
    silent = {name for name in WITHOUT_EFFECT & BY_NAME.keys() if BY_NAME[name].setting.note is None}
    assert silent == SILENT_WITHOUT_EFFECT.keys()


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
    node._working_dir = str(tmp_path)
    node.in_file = as_file(chosen_in(TEXTS))
    node.run_with({})
    resolved = {place: str(tmp_path / expected_by(TEXTS)[place]) for place in ("take.path", "take.wal_dir")}
    assert node.recorder.values_at(expected_by(TEXTS)) == expected_by(TEXTS) | resolved


def cancel(*_arguments):
    """Replaces the step that would open sockets."""
    raise Cancelled


@pytest.mark.parametrize("name", SEATS)
def test_each_setting_of_the_list_changes_its_own_place_and_no_other(tmp_path, monkeypatch, name):
    monkeypatch.setattr(process, "lobby", cancel)
    recorder = Recorder(monkeypatch, functions=[(process, "SeatEnv")])
    usual = {"name": "m", "data-dir": tmp_path, "members": "m=http://127.0.0.1:2"}
    config = as_config(usual | {name: SEATS[name].chosen})
    no_signal = SimpleNamespace(came=lambda: False, wakes=lambda _: None)
    with pytest.raises(Cancelled):
        process.SeatProcess(config, structlog.get_logger(), no_signal, None, None).run()
    assert recorder.arrived(SEATS) == {name}


@pytest.mark.parametrize("table", [DISCOVERY_V3, DISCOVERY_V2], ids=["v3", "v2"])
def test_each_setting_of_discovery_arrives(monkeypatch, table):
    recorder = Recorder(monkeypatch, classes=[Caller, V2Registry, V3Registry])
    with pytest.raises(Cancelled):
        find_peers(as_config(chosen_in(table)), SimpleNamespace(wait_for=cancel))
    assert recorder.values_at(expected_by(table)) == expected_by(table)


def test_a_member_that_cannot_lock_its_memory_does_not_start(monkeypatch):
    """The system call is replaced, because its result depends on the user's limits."""

    def refuse():
        raise PermissionError

    monkeypatch.setattr(run, "lock_memory", refuse)
    for name in ("raise_limit", "launch"):
        monkeypatch.setattr(run, name, lambda *_: None)
    with pytest.raises(server.StartError, match="cannot lock memory"):
        run.serve(Loaded(as_config({"memory-mlock": True}), ()), structlog.get_logger(), None)
