"""Every metric family of /metrics: name, type, labels and help text.

Names, types and labels are etcd's, so that its dashboards and alerts work; families that begin with ``actcd_`` are our
own.  Families without samples are left out of the page.
"""

from __future__ import annotations

from typing import NamedTuple

from actcd.core.metrics import Sample


class Family(NamedTuple):
    """One metric family."""

    kind: str
    """gauge, counter or histogram."""
    text: str
    labels: tuple[str, ...] = ()


class OwnSample(Sample):
    """A sample of a family that an extension defines.  Its `family` is its whole name, such as ``x_bucket``."""

    group: str
    """The name of the family, without a suffix."""
    definition: Family

    def of(self, group: str, definition: Family) -> OwnSample:
        self.group, self.definition = group, definition
        return self


FAMILIES: dict[str, Family] = {
    "actcd_actor_batches_total": Family("counter", "Number of times that an actor's mailbox was drained.", ("actor",)),
    "actcd_actor_busy_seconds_total": Family(
        "counter", "Processing time of an actor's messages on the shared event loop.", ("actor",)
    ),
    "actcd_actor_mailbox_depth": Family("gauge", "Messages in an actor's mailbox.", ("actor",)),
    "actcd_actor_messages_total": Family("counter", "Messages that an actor has handled.", ("actor",)),
    "actcd_archive_base_age_seconds": Family("gauge", "Age of the archive's newest base.", ("archive",)),
    "actcd_archive_failing_jobs": Family("gauge", "Jobs of the writer whose last attempt has failed.", ("archive",)),
    "actcd_archive_failures_total": Family("counter", "Failed attempts of the writer's jobs.", ("archive",)),
    "actcd_archive_lag_revisions": Family("gauge", "Known revisions that are not in the archive yet.", ("archive",)),
    "actcd_archive_lag_seconds": Family(
        "gauge",
        "Age of the newest state that is in the archive completely; +Inf if the writer has failed since its start.",
        ("archive",),
    ),
    "actcd_archive_needs_choice": Family("gauge", "Whether a restore of this store needs --timeline.", ("archive",)),
    "actcd_archive_timeline": Family("gauge", "The timeline of this store; 0 if it has none.", ("archive",)),
    "actcd_archive_users_age_seconds": Family(
        "gauge", "Time since the archive was last seen to have the current users and roles.", ("archive",)
    ),
    "actcd_archive_writer": Family(
        "gauge", "Whether this process writes the archive; another one may do so.", ("archive",)
    ),
    "actcd_build_info": Family("gauge", "The release of actcd itself; always 1.", ("version", "commit")),
    "actcd_call_crashes_total": Family("counter", "Calls and connections that failed because of a bug."),
    "actcd_certificate_expiry_timestamp_seconds": Family(
        "gauge", "When the certificate in a setting's file expires, in seconds since 1970.", ("setting",)
    ),
    "actcd_certificate_validity_seconds": Family(
        "gauge", "The whole validity of the certificate in a setting's file.", ("setting",)
    ),
    "actcd_cluster_failure_tolerance": Family(
        "gauge", "With the list members: how many more voters may fail; -1 without a healthy majority."
    ),
    "actcd_cluster_seat_healthy": Family(
        "gauge", "With the list members: whether a listed member keeps up with the leader.", ("seat", "role")
    ),
    "actcd_cluster_waiting": Family(
        "gauge", "With the list members: whether this member or its cluster waits, and for what.", ("reason",)
    ),
    "actcd_config_file_refused": Family("gauge", "1 while a restart would fail because of the member's files."),
    "actcd_corruption_checks_total": Family(
        "counter",
        "Comparisons of the members' data by kind and outcome; incomplete: a member could not be compared.",
        ("check", "outcome"),
    ),
    "actcd_disk_missing_bytes": Family(
        "gauge", "Free space that the disk lacks for this member's return by snapshot; 0 if it has enough."
    ),
    "actcd_disk_refuses_growth": Family(
        "gauge", "Whether the disk is so full that this member accepts only requests that free space."
    ),
    "actcd_extension_calls_lost_total": Family(
        "counter", "Calls that were not reported to an extension because it was too slow.", ("extension",)
    ),
    "actcd_extension_failing": Family(
        "gauge", "1 if an extension does not do its work: it has crashed, hangs, or keeps failing.", ("extension",)
    ),
    "actcd_extension_guarded_writes_total": Family(
        "counter", "Requests that a guard has accepted, refused, reported, or failed to check.", ("extension", "result")
    ),
    "actcd_extension_mailbox_depth": Family("gauge", "Messages in an extension's mailbox.", ("extension",)),
    "actcd_extension_restarts_total": Family("counter", "Restarts of an extension after a crash.", ("extension",)),
    "actcd_extension_state": Family("gauge", "State of an extension; always 1.", ("extension", "state")),
    "actcd_extension_unsettled": Family(
        "gauge", "1 until an extension has started, and while its last attempt at some work has failed.", ("extension",)
    ),
    "actcd_gc_full_collection_seconds_total": Family("counter", "Time for which full collections stopped all work."),
    "actcd_gc_full_collections_total": Family("counter", "Full garbage collections, after memory grew unexplained."),
    "actcd_limit_requests_total": Family(
        "counter", "Requests that a limit has delayed or refused, or would have.", ("limit", "report_only", "action")
    ),
    "actcd_limit_used_ratio": Family(
        "gauge", "Part of a prefix's limit that is in use: of its keys or its bytes.", ("limit", "report_only")
    ),
    "actcd_proxy_endpoints_connected": Family("gauge", "Members to which the gRPC proxy is connected."),
    "actcd_proxy_leased_keys": Family("gauge", "Keys that the gRPC proxy owns through its leasing prefix."),
    "actcd_proxy_leased_reads_total": Family(
        "counter", "Linearizable reads that the gRPC proxy has answered from its own keys."
    ),
    "actcd_request_duration_seconds": Family(
        "histogram",
        "Like etcd_server_request_duration_seconds, for clients' requests, with buckets below a millisecond.",
        ("type", "success"),
    ),
    "actcd_store_files_bytes": Family("gauge", "Size of the store's files, with indexes and space that is not freed."),
    "actcd_store_memory_bytes": Family("gauge", "Approximate memory of the key index and of unwritten changes."),
    "actcd_store_oldest_view_age_seconds": Family(
        "gauge", "Time since the oldest view of the store that is still in use was replaced; 0 without one."
    ),
    "actcd_store_views": Family(
        "gauge", "Open views of the store, including the current one; their data cannot be removed."
    ),
    "actcd_writes_dropped_total": Family(
        "counter", "Queued writes that were not proposed, because they were too late."
    ),
    "actcd_writes_queued": Family(
        "gauge", "Writes that wait before they are proposed, for a leader, memory or the end of an overload."
    ),
    "etcd_cluster_version": Family(
        "gauge", "Cluster version that the members have agreed on; always 1.", ("cluster_version",)
    ),
    "etcd_debugging_auth_revision": Family("gauge", "Revision of the users, roles and permissions."),
    "etcd_debugging_disk_backend_commit_rebalance_duration_seconds": Family(
        "histogram", "Always empty: the store has no tree of pages."
    ),
    "etcd_debugging_disk_backend_commit_spill_duration_seconds": Family(
        "histogram", "Always empty: the store has no tree of pages."
    ),
    "etcd_debugging_disk_backend_commit_write_duration_seconds": Family(
        "histogram", "Time to write a batch of applied entries to the store."
    ),
    "etcd_debugging_lease_granted_total": Family("counter", "Leases granted since the start."),
    "etcd_debugging_lease_renewed_total": Family("counter", "Leases renewed by this member as their primary."),
    "etcd_debugging_lease_revoked_total": Family("counter", "Leases revoked since the start."),
    "etcd_debugging_lease_ttl_total": Family("histogram", "Times to live of granted leases, in seconds."),
    "etcd_debugging_mvcc_compact_revision": Family("gauge", "Revision of the last compaction."),
    "etcd_debugging_mvcc_current_revision": Family("gauge", "Revision of the store."),
    "etcd_debugging_mvcc_db_compaction_keys_total": Family("counter", "Revisions removed by compactions."),
    "etcd_debugging_mvcc_db_compaction_last": Family(
        "gauge", "Unix time of the end of the last compaction; 0 before the first one since the start."
    ),
    "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds": Family(
        "histogram", "Duration of single steps of compactions."
    ),
    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds": Family(
        "histogram", "Duration of whole compactions."
    ),
    "etcd_debugging_mvcc_events_total": Family("counter", "Events sent to watchers."),
    "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds": Family(
        "histogram", "Always empty: there is no index apart from the store."
    ),
    "etcd_debugging_mvcc_keys_total": Family("gauge", "Live keys."),
    "etcd_debugging_mvcc_pending_events_total": Family(
        "gauge", "Always 0: slow watchers read the history instead of buffered events."
    ),
    "etcd_debugging_mvcc_range_total": Family("counter", "The older name of etcd_mvcc_range_total."),
    "etcd_debugging_mvcc_slow_watcher_total": Family("gauge", "Watchers that have not caught up yet."),
    "etcd_debugging_mvcc_total_put_size_in_bytes": Family(
        "gauge", "Stored bytes of all keys and values that were put."
    ),
    "etcd_debugging_mvcc_watch_stream_total": Family("gauge", "Open watch streams."),
    "etcd_debugging_mvcc_watcher_total": Family("gauge", "Watchers."),
    "etcd_debugging_server_alarms": Family("gauge", "Active alarms by member; always 1.", ("server_id", "alarm_type")),
    "etcd_debugging_server_lease_expired_total": Family("counter", "Leases found expired."),
    "etcd_debugging_server_watch_send_loop_control_stream_duration_seconds": Family(
        "histogram", "Time to handle one request on a watch stream."
    ),
    "etcd_debugging_server_watch_send_loop_progress_duration_seconds": Family(
        "histogram", "Time to send the progress notifications that are due at the same time."
    ),
    "etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds": Family(
        "histogram", "Time per event to send a batch of events."
    ),
    "etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds": Family(
        "histogram", "Time to send a batch of events to all its watchers."
    ),
    "etcd_debugging_snap_save_marshalling_duration_seconds": Family(
        "histogram", "Always empty: encoding a raft snapshot takes no measurable time."
    ),
    "etcd_debugging_snap_save_total_duration_seconds": Family(
        "histogram", "Time to write a raft snapshot's file and sync it."
    ),
    "etcd_debugging_store_expires_total": Family("counter", "Always 0: there is no v2 store."),
    "etcd_debugging_store_reads_failed_total": Family("counter", "Always 0: there is no v2 store.", ("action",)),
    "etcd_debugging_store_reads_total": Family("counter", "Always 0: there is no v2 store.", ("action",)),
    "etcd_debugging_store_watch_requests_total": Family("counter", "Always 0: there is no v2 store."),
    "etcd_debugging_store_watchers": Family("gauge", "Always 0: there is no v2 store."),
    "etcd_debugging_store_writes_failed_total": Family("counter", "Always 0: there is no v2 store.", ("action",)),
    "etcd_debugging_store_writes_total": Family("counter", "Always 0: there is no v2 store.", ("action",)),
    "etcd_disk_backend_commit_duration_seconds": Family(
        "histogram", "Time to write a batch of applied entries to the store."
    ),
    "etcd_disk_backend_defrag_duration_seconds": Family("histogram", "Duration of defragmentations."),
    "etcd_disk_backend_snapshot_duration_seconds": Family(
        "histogram", "Time to create a snapshot of the store and send it to a client."
    ),
    "etcd_disk_defrag_inflight": Family("gauge", "Running defragmentations."),
    "etcd_disk_wal_fsync_duration_seconds": Family(
        "histogram", "Time of a sync of the log, including its notification."
    ),
    "etcd_disk_wal_write_bytes_total": Family("gauge", "Bytes written to the log."),
    "etcd_disk_wal_write_duration_seconds": Family("histogram", "Time to write to the log, without the sync."),
    "etcd_grpc_proxy_cache_hits_total": Family("gauge", "Reads that the gRPC proxy has answered from its cache."),
    "etcd_grpc_proxy_cache_keys_total": Family("gauge", "Responses in the gRPC proxy's cache."),
    "etcd_grpc_proxy_cache_misses_total": Family(
        "gauge", "Serializable reads that were not in the gRPC proxy's cache."
    ),
    "etcd_grpc_proxy_events_coalescing_total": Family(
        "counter", "Responses to watchers that shared one response from a member."
    ),
    "etcd_grpc_proxy_watchers_coalescing_total": Family(
        "gauge", "Watchers of the gRPC proxy's clients that share a watcher at a member."
    ),
    "etcd_mvcc_db_open_read_transactions": Family(
        "gauge", "Long reads and snapshots that are running in the background."
    ),
    "etcd_mvcc_db_total_size_in_bytes": Family("gauge", "Size of the data and history, which the quota limits."),
    "etcd_mvcc_db_total_size_in_use_in_bytes": Family("gauge", "The same as etcd_mvcc_db_total_size_in_bytes."),
    "etcd_mvcc_delete_total": Family("counter", "Deletions, each of a key or a range."),
    "etcd_mvcc_hash_duration_seconds": Family("histogram", "Time to hash the whole store."),
    "etcd_mvcc_hash_rev_duration_seconds": Family("histogram", "Time to hash the keys at a revision."),
    "etcd_mvcc_put_total": Family("counter", "Keys put."),
    "etcd_mvcc_range_total": Family("counter", "Ranges read, including the comparisons of transactions."),
    "etcd_mvcc_txn_total": Family("counter", "Transactions of more than one operation."),
    "etcd_network_active_peers": Family("gauge", "Whether a member is connected.", ("Local", "Remote")),
    "etcd_network_client_grpc_received_bytes_total": Family("counter", "Bytes of messages received from clients."),
    "etcd_network_client_grpc_sent_bytes_total": Family("counter", "Bytes of messages sent to clients."),
    "etcd_network_disconnected_peers_total": Family("counter", "Lost connections to a member.", ("Local", "Remote")),
    "etcd_network_known_peers": Family(
        "gauge", "1 for each member, including this one; 0 for removed members.", ("Local", "Remote")
    ),
    "etcd_network_peer_received_bytes_total": Family(
        "counter", "Bytes of raft messages received from a member.", ("From",)
    ),
    "etcd_network_peer_received_failures_total": Family("counter", "Streams from a member that broke.", ("From",)),
    "etcd_network_peer_round_trip_time_seconds": Family("histogram", "Round-trip time of probes of a member.", ("To",)),
    "etcd_network_peer_sent_bytes_total": Family("counter", "Bytes of raft messages sent to a member.", ("To",)),
    "etcd_network_peer_sent_failures_total": Family("counter", "Failures to send messages to a member.", ("To",)),
    "etcd_network_server_stream_failures_total": Family(
        "counter", "Streams of clients that ended with an error.", ("Type", "API")
    ),
    "etcd_network_snapshot_receive_failures": Family(
        "counter", "Snapshots from a member that were not received completely.", ("From",)
    ),
    "etcd_network_snapshot_receive_inflights_total": Family(
        "gauge", "Snapshots that are being received from a member.", ("From",)
    ),
    "etcd_network_snapshot_receive_success": Family("counter", "Snapshots received from a member.", ("From",)),
    "etcd_network_snapshot_receive_total_duration_seconds": Family(
        "histogram", "Time to receive a snapshot from a member.", ("From",)
    ),
    "etcd_network_snapshot_send_failures": Family("counter", "Snapshots that could not be sent to a member.", ("To",)),
    "etcd_network_snapshot_send_inflights_total": Family(
        "gauge", "Snapshots that are being sent to a member.", ("To",)
    ),
    "etcd_network_snapshot_send_success": Family("counter", "Snapshots sent to a member.", ("To",)),
    "etcd_network_snapshot_send_total_duration_seconds": Family(
        "histogram", "Time to send a snapshot to a member.", ("To",)
    ),
    "etcd_server_apply_duration_seconds": Family(
        "histogram",
        "Time to apply an entry: the time of its batch divided by the number of entries.",
        ("version", "op", "success"),
    ),
    "etcd_server_client_requests_total": Family(
        "counter", "Calls by type and the version that the client reports.", ("type", "client_api_version")
    ),
    "etcd_server_feature_enabled": Family("gauge", "Whether a feature gate is on.", ("name", "stage")),
    "etcd_server_go_version": Family(
        "gauge", "Version of the runtime, which is the Python interpreter; always 1.", ("server_go_version",)
    ),
    "etcd_server_has_leader": Family("gauge", "Whether a leader is known."),
    "etcd_server_health_failures": Family("counter", "Requests for /health that reported this member as unhealthy."),
    "etcd_server_health_success": Family("counter", "Requests for /health that reported this member as healthy."),
    "etcd_server_healthcheck": Family(
        "gauge", "Last result of each check of /livez and /readyz; 1 is success.", ("type", "name")
    ),
    "etcd_server_healthchecks_total": Family(
        "counter", "Results of the checks of /livez and /readyz.", ("type", "name", "status")
    ),
    "etcd_server_heartbeat_send_failures_total": Family(
        "counter", "Heartbeats that this leader sent more than an interval late."
    ),
    "etcd_server_id": Family("gauge", "This member's id, in hexadecimal; always 1.", ("server_id",)),
    "etcd_server_is_leader": Family("gauge", "Whether this member is the leader."),
    "etcd_server_is_learner": Family("gauge", "Whether this member is a learner."),
    "etcd_server_leader_changes_seen_total": Family("counter", "Changes of the leader that this member has seen."),
    "etcd_server_learner_promote_failures": Family("counter", "Failed promotions of learners, by reason.", ("Reason",)),
    "etcd_server_learner_promote_successes": Family("counter", "Learners promoted while this member was the leader."),
    "etcd_server_proposals_applied_total": Family("gauge", "Index of the last applied entry."),
    "etcd_server_proposals_committed_total": Family("gauge", "Index of the last committed entry."),
    "etcd_server_proposals_failed_total": Family("counter", "Proposals that were rejected or not committed in time."),
    "etcd_server_proposals_pending": Family("gauge", "Clients' proposals that are waiting for their result."),
    "etcd_server_quota_backend_bytes": Family("gauge", "Size of the data and history at which writes are rejected."),
    "etcd_server_range_duration_seconds": Family(
        "histogram",
        "Time to read a range; reads of single keys in one turn of the event loop count with the time of the first.",
        ("success",),
    ),
    "etcd_server_read_indexes_failed_total": Family("counter", "Failed ReadIndex rounds."),
    "etcd_server_request_duration_seconds": Family(
        "histogram", "Time from a client's request to its response, by kind.", ("type", "success")
    ),
    "etcd_server_slow_apply_total": Family(
        "counter", "Batches of entries that were applied slowly (see warning-apply-duration)."
    ),
    "etcd_server_slow_read_indexes_total": Family("counter", "ReadIndex rounds that timed out."),
    "etcd_server_snapshot_apply_in_progress_total": Family("gauge", "Whether a snapshot is replacing the store."),
    "etcd_server_version": Family("gauge", "Version of the server; always 1.", ("server_version",)),
    "etcd_snap_db_fsync_duration_seconds": Family("histogram", "Time to check a received snapshot and sync it."),
    "etcd_snap_db_save_total_duration_seconds": Family(
        "histogram", "Time from the first byte of a received snapshot until it is synced."
    ),
    "etcd_snap_fsync_duration_seconds": Family("histogram", "Time to write a raft snapshot's file and sync it."),
    "grpc_server_handled_total": Family(
        "counter", "Calls ended, by code.", ("grpc_type", "grpc_service", "grpc_method", "grpc_code")
    ),
    "grpc_server_handling_seconds": Family(
        "histogram", "Duration of calls.", ("grpc_type", "grpc_service", "grpc_method")
    ),
    "grpc_server_msg_received_total": Family(
        "counter", "Messages received.", ("grpc_type", "grpc_service", "grpc_method")
    ),
    "grpc_server_msg_sent_total": Family("counter", "Messages sent.", ("grpc_type", "grpc_service", "grpc_method")),
    "grpc_server_started_total": Family("counter", "Calls begun.", ("grpc_type", "grpc_service", "grpc_method")),
    "os_fd_limit": Family("gauge", "Maximum number of open file descriptors of the process."),
    "os_fd_used": Family("gauge", "Open file descriptors of the process."),
    "process_network_receive_bytes_total": Family("counter", "Bytes received in the process's network namespace."),
    "process_network_transmit_bytes_total": Family("counter", "Bytes sent in the process's network namespace."),
    "process_virtual_memory_max_bytes": Family("gauge", "Maximum size of the process's address space, in bytes."),
    "promhttp_metric_handler_requests_in_flight": Family("gauge", "Requests for this page in flight."),
    "promhttp_metric_handler_requests_total": Family(
        "counter", "Requests for this page by status of the response.", ("code",)
    ),
}
