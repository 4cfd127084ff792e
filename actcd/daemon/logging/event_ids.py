"""The `event` of each warning, error and change of leader in the log. Operators alert on them, so none ever changes.

A message may be reworded: change it here, at its call, and in docs/reference/log-events.md.
tests/tidy/test_log_events.py checks all three.
"""

from __future__ import annotations

from typing import Final

LIBRARY: Final = "library"
"""The event of all other messages: those of libraries and of users' extensions."""

MESSAGES: Final = {
    "actor-crashed": ("an actor crashed; the process ends, and recovers from disk when it is started again"),
    "apply-slow": "apply request took too long",
    "archive-awaits-promotion": "this member writes the archive only after its promotion",
    "archive-clock-changed": "the clock was changed, so recorded times are inexact",
    "archive-cold-object": "an object is in cold storage",
    "archive-deletion-denied": "merged segments cannot be deleted, so they stay",
    "archive-gap": "changes were compacted before they could be archived",
    "archive-identity-missing": "wrote the missing archive.json again",
    "archive-interrupted": "the archive is interrupted",
    "archive-job-failed": "a job of the archive has failed",
    "archive-lock-frozen": "the lock cannot be replaced, so each renewal adds an object",
    "archive-needs-choice": "a restore of this store needs --timeline",
    "archive-new-timeline": "began a new timeline",
    "archive-other-history": "the store's history is not that of the archive",
    "archive-place-doubtful": "the place of the archive needs a correction",
    "archive-segment-damaged": "a segment is damaged",
    "archive-taken-over": "another writer has taken over the archive",
    "archive-unreadable": "the console cannot read the archive",
    "archive-unwritable": "the archive cannot be written",
    "archive-without-tls": "the archive is reached without TLS",
    "audit-calls-missing": "calls are missing in the audit log",
    "auth-changed": "users or roles have changed",
    "auto-compaction-failed": "failed auto compaction; it is tried again at the next interval",
    "auto-compaction-spared": "automatic compaction spares this cluster's history",
    "backup-failed": "a backup failed",
    "backup-not-removed": "cannot remove an old backup",
    "call-crashed": "a call or connection failed because of a bug; the others go on",
    "certificate-expired": ("the generated certificate has expired; remove it and its key to generate a new one"),
    "certificate-generated": "automatically generate certificates",
    "certificate-not-yet-valid": (
        "the generated certificate is not valid yet, because the clock was set back; remove it and its key to "
        "generate a new one"
    ),
    "cluster-forced": "forcing restart member",
    "compiled-modules-unusable": "compiled modules cannot be loaded",
    "config-allow-list-ignored": (
        "allowed names and revocation lists have no effect, because no client certificate is required"
    ),
    "config-auto-tls-ignored": "a certificate is configured, so none is generated",
    "config-bbolt-setting": ("tunes etcd's bbolt; LevelDB needs no such setting, so it has no effect"),
    "config-bcrypt-cost": ("the cost of hashing passwords is not from 4 to 31; the default is used"),
    "config-pinning-unused": "pin-actors has no effect without dispatcher: threads",
    "config-checkpoints-not-persisted": (
        "LeaseCheckpoint without LeaseCheckpointPersist loses checkpoints at a restart"
    ),
    "config-clients-without-tls": (
        "clients are served without TLS on a network address: anyone on the network can read and write"
    ),
    "config-compaction-mode": ("mode revision needs a number of revisions; a duration compacts nothing"),
    "config-default-data-dir": "data-dir is not set, so the default is used",
    "config-default-name": ("the member has the default name; members of one cluster need different names"),
    "config-file-refused": "the configuration file is refused; the old values stay",
    "config-flag-only-key": "ignored a key that only flags and environment variables can set",
    "config-gateway-certificate": (
        "the gateway calls the server within the process and shows no certificate, so it has no effect"
    ),
    "config-interval-raised": "the interval is raised to the shortest one that is allowed",
    "config-large-quota": "the quota exceeds what is recommended",
    "config-doubtful-value": "a value is probably not read as it was meant",
    "config-needs-restart": "changed settings take effect at the next start",
    "config-large-requests": "the largest request exceeds what is recommended",
    "config-max-snapshots": ("--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8."),
    "config-no-fsync": ("a power failure can lose acknowledged writes, and the member may then have to be replaced"),
    "config-peers-without-tls": (
        "peers are served without TLS on a network address: anyone on the network can pose as a member"
    ),
    "config-repeated-key": (
        "a key is given twice in the file; the last one counts, but one in lower case before all others"
    ),
    "config-retired-name": "a retired name is used",
    "config-retired-name-ignored": "a retired name is ignored, because its successor is also set",
    "config-second-document": "only the part of the file before its second --- counts",
    "config-special-variable": "cannot set special environment variable",
    "config-token-option": "ignored an unknown option of auth-token",
    "config-unknown-key": "ignored an unknown key in the file",
    "config-unknown-variable": "unrecognized environment variable",
    "config-url-without-tls": ("a URL without TLS does not use the configured certificate and client authentication"),
    "config-v2-deprecation": (
        "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, "
        "ignoring user input."
    ),
    "connection-ended": "ended a client's connection",
    "corruption-check-incomplete": ("could not compare this member with another; the comparison will be repeated"),
    "exception-ignored": "Python has ignored an exception",
    "members-unequal": "the members began with different data, as after restores from different files",
    "corruption-found": "corruption was found",
    "data-dir-mode": "directory does not have the recommended mode",
    "data-dir-unknown-file": "found invalid file under data directory",
    "discovery-ignored": ("discovery token is ignored since cluster already initialized; valid logs are found"),
    "discovery-retrying": "retry connecting to discovery service",
    "disk-filling": "the disk has too little free space for a return by snapshot",
    "disk-full": "the disk is full; no writes are accepted until there is space",
    "disk-full-for-log": "the disk is too full for the log",
    "disk-nearly-full": "the disk is nearly full; only requests that free space are accepted",
    "quota-filling": "the store approaches its quota, at which writes stop",
    "host-unresolved": "failed to resolve URL Host",
    "leader-back": "the leader is back",
    "leader-elected": "a leader is elected",
    "leader-handover": "this leader looks for a successor",
    "leader-lost": "lost the leader",
    "leader-not-dialled": "the leader cannot be dialled, and is asked to hand over",
    "limit-exceeded": "requests exceed a limit",
    "limit-reported": "requests exceed a limit that only reports",
    "log-lines-dropped": "dropped lines of the log, because its output was not read",
    "login-failed": "invalid authentication was requested",
    "no-leader": "no leader: writes and linearizable reads fail until a majority of the voters works",
    "peer-member-id-mismatch": "ignored streaming request; ID mismatch",
    "quorum-lost": "this leader steps down, because no majority responds",
    "read-denied": "denied a read",
    "request-denied": "denied a request",
    "store-full": "the store is full; the NOSPACE alarm refuses writes",
    "seat-data-aside": "moved this member's data aside; delete it when it is no longer needed",
    "seat-list-missing": "the file has no list of members any more; the old one stays until the next start",
    "seat-not-member": "this member stops serving, and keeps its data",
    "seat-predecessor-unknown": "cannot see which cluster the new one succeeds",
    "seat-waiting": "still waiting",
    "defragmentation-lacks-space": "the disk has no space to finish the defragmentation",
    "store-lacks-space": "the disk has no space for the store's changes; they wait in memory",
    "disk-recovered": "the disk responds again",
    "member-entries-dropped": "dropped entries that a member lacks, so it may need a snapshot",
    "member-entries-kept": "a member lags, and the entries that it lacks take much of the leader's memory",
    "member-behind": "this member is behind its cluster, and sends its clients away",
    "disk-stalled": "the disk does not respond",
    "election-started": "this member is a candidate",
    "extension-abandoned": "an extension did not stop in time and is abandoned",
    "extension-attempt-failed": ("an extension's work has failed and will be repeated"),
    "extension-changes-compacted": (
        "changes were compacted before an extension had followed them; it reloads the prefix"
    ),
    "extension-crashed": "an extension crashed",
    "extension-guard-failed": ("a guard could not check a write"),
    "extension-guard-reported": ("a guard would refuse a write"),
    "extension-handler-failed": ("a handler of an extension raised an exception"),
    "extension-mistake": "an extension probably has a mistake",
    "extension-open-routes": (
        "an extension serves clients without a login; require-login in its entry closes its routes"
    ),
    "extension-renamed": "an extension was renamed",
    "extension-restarting": "an extension will be restarted",
    "extension-slow-start": "an extension has not started yet",
    "failpoints-enabled": "this process has failpoints: every client of their address can end it",
    "gateway-accept-failed": "cannot accept a connection; trying again",
    "gateway-ca-ignored": ("trusted-ca-file has no effect without discovery-srv: clients check the members themselves"),
    "gateway-endpoint-down": "deactivated endpoint",
    "gateway-endpoint-still-down": "failed to activate endpoint (stay inactive for another interval)",
    "gateway-endpoints-invalid": "failed to validate discovered endpoints",
    "gateway-listener-failed": "the gateway's listener failed",
    "gc-slow": "a garbage collection took long",
    "health-status-changed": "grpc service status changed",
    "heartbeat-late": "leader failed to send out heartbeat on time",
    "join-peer-unreachable": "failed to get cluster response",
    "member-data-lost": "this member stops, because it or its peers have lost data",
    "member-paused": "this member did not run for longer than the election timeout",
    "member-removed": (
        "this member was removed from the cluster and stops; to join again, remove its data directory and add it "
        "as a new member"
    ),
    "open-files-low": "the limit of open files is low, so few clients can connect",
    "peer-claims-removal": "a peer says that this member was removed",
    "peer-cluster-id-mismatch": "request sent was ignored by remote peer due to cluster ID mismatch",
    "peer-inactive": "peer became inactive (message send to peer failed)",
    "peer-local-address-missing": ("unable to set a member local address due to lack of suitable local addresses"),
    "peer-message-refused": "refused a message",
    "peer-request-refused": "refused a request of a peer",
    "peer-stream-lost": "lost TCP streaming connection with remote peer",
    "peer-trouble": "trouble with a peer",
    "peer-unchecked": "ignoring a peer until it returns its list of members",
    "process-crashed": "crashed",
    "proxy-crl-ignored": "clients are served without TLS, so --client-crl-file has no effect",
    "proxy-endpoint-unhealthy": "avoiding an unhealthy endpoint",
    "proxy-endpoint-unreachable": "cannot connect to an endpoint",
    "proxy-leasing-lost": "lost the lease of the leasing keys",
    "proxy-members-unknown": "no peer has returned the client URLs of the members; retrying",
    "proxy-ordering-failed": "ordering recovery failed, retrying in 1s",
    "proxy-registration-expired": "this proxy's lease has expired; registering again",
    "proxy-registration-failed": "cannot register this proxy; retrying",
    "proxy-registration-invalid": "ignoring an invalid proxy registration",
    "proxy-tls-unverified": (
        "--insecure-skip-tls-verify was given, this grpc proxy process skips authentication of etcd server TLS "
        "certificates. This option should be enabled only for testing purposes."
    ),
    "proxy-v2-replaced": (
        "etcd's v2 proxy is gone: the gRPC proxy runs in its place, and serves API 3; see actcd grpc-proxy --help"
    ),
    "proxy-watch-failed": "cannot watch the other proxies; retrying",
    "read-index-slow": "waiting for ReadIndex response took too long, retrying",
    "request-slow": "request stats",
    "requests-slow": "more slow requests",
    "restart-would-fail": "this member could not start again",
    "snapshot-export-failed": "failed to send database snapshot to client",
    "snapshot-rejected": "rejected a snapshot",
    "snapshot-send-failed": "could not send a snapshot",
    "start-refused": "cannot start",
    "store-rebuilding": "rebuilding the derived data of the store from its records",
    "store-rows-revived": "removed deleted rows that had reappeared in LevelDB",
    "store-view-old": ("an old view of the store is still in use, and prevents its space from being freed"),
    "systemd-ready-failed": "failed to notify systemd for readiness",
    "systemd-stop-failed": "failed to notify systemd of the stop",
    "thread-crashed": "a thread has ended with an exception",
    "tls-certificate-expiring": "a certificate expires soon",
    "tls-certificate-invalid": "a certificate has expired or is not valid yet",
    "tls-certificate-unusable": "a TLS file has a certificate that handshakes reject",
    "tls-client-rejected": "rejected connection on client endpoint",
    "tls-file-missing": "a TLS file is missing, but no URL needs it",
    "tls-peer-rejected": "rejected connection on peer endpoint",
    "tls-reload-failed": "could not reload TLS files; the previous ones stay in use",
    "token-expired": "a client has to log in again",
    "token-invalid": "invalid auth token",
    "token-keys-invalid": "the new token keys are invalid; the old ones remain in use",
    "user-password-empty": "a user has an empty password: anyone who knows the name can log in",
    "wal-entries-discarded": "discarding uncommitted WAL entries",
    "wal-kernel-sync-refused": "the kernel rejects syncs; a thread makes them from now on",
    "wal-slow-sync": "slow fdatasync",
    "store-replayed": "the store has lost writes; applying them again from the write-ahead log",
    "store-tables-mapped": "found no temporary folder, so LevelDB maps its tables and may miss their damage",
    "wal-tail-repaired": "repaired the write-ahead log: cut off a torn tail",
    "webhook-gone": "the receiver of a webhook is gone; no further request is sent",
    "webhook-skipped": "a webhook has skipped changes",
}

EVENTS: Final = {message: event for event, message in MESSAGES.items()}
