"""Metrics of the process and its configuration, and the load of the actors."""

from __future__ import annotations

import platform
import resource
from pathlib import Path
from typing import TYPE_CHECKING

from actcd.config.feature_gates import GATES, STAGES
from actcd.core.metrics import INDEX_BOUNDS_MS, SYNC_BOUNDS_S, Histogram, Sample
from actcd.core.version import RELEASES
from actcd.release import COMMIT, VERSION

if TYPE_CHECKING:
    from actcd.config.schema import Config
    from actcd.core.types import MemberId
    from actcd.daemon.process.actor_system import ThreadActorSystem

QUOTA_DEFAULT_BYTES = 2 << 30

STAYING_ZERO = (
    "etcd_debugging_store_expires_total",
    "etcd_debugging_store_watch_requests_total",
    "etcd_debugging_store_watchers",
    "etcd_grpc_proxy_cache_hits_total",
    "etcd_grpc_proxy_cache_keys_total",
    "etcd_grpc_proxy_cache_misses_total",
    "etcd_grpc_proxy_events_coalescing_total",
    "etcd_grpc_proxy_watchers_coalescing_total",
)
"""Metrics of parts that a member does not have: the store of the v2 API, and the proxy's cache.  etcd reports 0,
too."""

STAYING_ZERO_BY_ACTION = {
    "etcd_debugging_store_reads_total": ("get", "getRecursive"),
    "etcd_debugging_store_reads_failed_total": ("get", "getRecursive"),
    "etcd_debugging_store_writes_total": ("create", "set", "update", "delete"),
    "etcd_debugging_store_writes_failed_total": ("create", "set", "update", "delete"),
}
"""Metrics of the store of the v2 API, which are always 0, each with the values of its label action."""

STAYING_EMPTY = {
    "etcd_debugging_disk_backend_commit_rebalance_duration_seconds": SYNC_BOUNDS_S,
    "etcd_debugging_disk_backend_commit_spill_duration_seconds": SYNC_BOUNDS_S,
    "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds": INDEX_BOUNDS_MS,
    "etcd_debugging_snap_save_marshalling_duration_seconds": SYNC_BOUNDS_S,
}
"""Histograms of steps that do not exist here: a commit only writes, the index is part of the store, and the file of a
raft snapshot takes no measurable time."""


def _address_space_bytes_max() -> int:
    limit = resource.getrlimit(resource.RLIMIT_AS)[0]
    return (1 << 64) - 1 if limit == resource.RLIM_INFINITY else limit


def network_samples(counters: Path = Path("/proc/self/net/netstat")) -> list[Sample]:
    """Return the traffic of the process's network; nothing on systems without these *counters*."""
    try:
        lines = [line.split() for line in counters.read_text("ascii").splitlines() if line.startswith("IpExt:")]
    except OSError:
        return []
    values = dict(zip(*lines, strict=True))
    return [
        Sample("process_network_receive_bytes_total", int(values["InOctets"])),
        Sample("process_network_transmit_bytes_total", int(values["OutOctets"])),
    ]


def process_samples(config: Config, member: MemberId, host: ThreadActorSystem) -> list[Sample]:
    """Return the metrics of this process.  Can be called on any thread."""
    quota = config.member.quota_backend_bytes
    switched = {switch.name: switch.on for switch in config.member.feature_gates}
    return [
        Sample("actcd_build_info", 1, (VERSION, COMMIT)),
        Sample("etcd_server_version", 1, (RELEASES[config.own.emulated_version],)),
        Sample(
            "etcd_server_go_version", 1, (f"{platform.python_implementation().lower()}{platform.python_version()}",)
        ),
        Sample("etcd_server_id", 1, (f"{member:x}",)),
        Sample("etcd_server_quota_backend_bytes", QUOTA_DEFAULT_BYTES if quota == 0 else max(quota, 0)),
        *(
            Sample(
                "etcd_server_feature_enabled",
                int(switched.get(gate.name, gate.default)),
                (gate.name, gate.stage.upper()),
            )
            for gate in (*GATES, *STAGES)
        ),
        *(Sample(name, 0) for name in STAYING_ZERO),
        *(Sample(name, 0, (action,)) for name, actions in STAYING_ZERO_BY_ACTION.items() for action in actions),
        *(Sample(name, Histogram(bounds).distribution()) for name, bounds in STAYING_EMPTY.items()),
        Sample("process_virtual_memory_max_bytes", _address_space_bytes_max()),
        *network_samples(),
        Sample("os_fd_limit", resource.getrlimit(resource.RLIMIT_NOFILE)[0]),
        Sample("os_fd_used", sum(1 for _ in Path("/dev/fd").iterdir())),
        *host.samples(),
    ]
