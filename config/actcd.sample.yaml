# Generated from config/schema.py by `make generate`; do not edit.
#
# Every setting of actcd that a file can hold, with its meaning and its default.
#
# To change a setting in a copy of this file, remove the '#' directly before its key, and for keys inside an object also
# the one before the object's name. Check the file with: actcd check-config FILE. Start with: actcd --config-file FILE.
#
# Beside a file, flags and environment variables are ignored, except --name or ETCD_NAME to select an entry of members.
# Lists of URLs are separated by commas.
# Durations are whole nanoseconds, as in etcd; texts such as 5s are also accepted.

# Member

# Human-readable name of this member.
#name: default
# Path to the data directory. Default: ${name}.etcd.
#data-dir: ''
# Path to a separate WAL directory; if empty, member/wal in the data directory.
#wal-dir: ''
# Number of applied entries between two snapshots to disk.
#snapshot-count: 10000
# Number of entries kept in memory after a snapshot, so that slow followers can catch up.
#snapshot-catchup-entries: 5000
# Time between the leader's heartbeats, in milliseconds; also the length of a raft tick.
#heartbeat-interval: 100
# Time without a heartbeat before an election, in milliseconds; at least five heartbeats.
#election-timeout: 1000
# Shorten the first election timeout after a start, once two other members are connected.
#initial-election-tick-advance: true
# URLs to listen on for other members.
#listen-peer-urls: http://localhost:2380
# URLs to listen on for clients, gRPC and HTTP alike.
#listen-client-urls: http://localhost:2379
# URLs to listen on for clients' HTTP requests only; listen-client-urls then serve only gRPC.
#listen-client-http-urls: ''
# Snapshot files to keep (0 keeps all).
#max-snapshots: 5
# WAL files to keep (0 keeps all).
#max-wals: 5
# Whether to lock the process's memory in RAM.
#memory-mlock: false
# Size of data and history at which NOSPACE is raised (0 means 2 GiB, less than 0 means never).
#quota-backend-bytes: 0
# Accepted for compatibility with etcd; LevelDB has no freelist.
#backend-bbolt-freelist-type: map
# Accepted for compatibility with etcd; actcd chooses its batches itself.
#backend-batch-interval: 0
# Accepted for compatibility with etcd; actcd chooses its batches itself.
#backend-batch-limit: 0
# Maximum number of operations in one transaction.
#max-txn-ops: 128
# Maximum size of a client's request, in bytes.
#max-request-bytes: 1572864
# Maximum number of concurrent calls on one client connection.
#max-concurrent-streams: 4294967295
# Shortest time between two pings of a client without TLS; one that pings more often is disconnected. Default: 5s.
#grpc-keepalive-min-time: 5000000000
# Time without traffic after which a client is pinged (0 means never). Default: 2h0m0s.
#grpc-keepalive-interval: 7200000000000
# Time to wait for the response to a ping before the connection is closed (0 means forever). Default: 20s.
#grpc-keepalive-timeout: 20000000000
# Whether to serve the JSON gateway below /v3/.
#enable-grpc-gateway: true
# Feature gates, as A=true,B=false; AllAlpha and AllBeta switch all gates of a stage.
#feature-gates: ''

#socket-options:
# Whether to set SO_REUSEPORT on listeners, so that several processes can share a port.
#  reuse-port: false
# Accepted for compatibility with etcd; SO_REUSEADDR is always set on listeners, as in Go.
#  reuse-address: false

# Clustering

# URLs at which the other members reach this one.
#initial-advertise-peer-urls: http://localhost:2380
# Members of a new cluster, as name=url,name=url; if empty, this member alone. Default: default=http://localhost:2380.
#initial-cluster: ''
# Whether the cluster is new or existing.
#initial-cluster-state: new
# Token from which the ids of a new cluster and its members are computed, to keep clusters apart.
#initial-cluster-token: etcd-cluster
# URLs at which clients reach this member.
#advertise-client-urls: http://localhost:2379
# URL of a token at a discovery service for etcd up to 3.5, where a new cluster's members find each other.
#discovery: ''
# HTTP proxy for requests to that service.
#discovery-proxy: ''
# Domain whose SRV records name the members of a new cluster.
#discovery-srv: ''
# Suffix of the service's name in those records.
#discovery-srv-name: ''
# Whether to reject membership changes that would lose the quorum.
#strict-reconfig-check: true
# Whether to hold a preliminary vote before each election.
#pre-vote: true
# History that automatic compaction keeps: hours, a duration or a number of revisions (0 means off).
#auto-compaction-retention: '0'
# Meaning of auto-compaction-retention: periodic (time) or revision (number of revisions).
#auto-compaction-mode: periodic
# Accepted for compatibility with etcd; there is no v2 store.
#v2-deprecation: write-only

#discovery-config:
# Token by which the members of a new cluster find each other.
#  token: ''

#  client:
# Endpoints of the etcd cluster that serves discovery.
#    endpoints: []
# Timeout for connecting to the discovery service. Default: 2s.
#    dial-timeout: 2000000000
# Timeout of a request to the discovery service. Default: 5s.
#    request-timeout: 5000000000
# Interval of pings to the discovery service. Default: 2s.
#    keepalive-time: 2000000000
# Timeout of such a ping. Default: 6s.
#    keepalive-timeout: 6000000000
# Maximum size of a request to the discovery service, in bytes.
#    max-request-bytes: 0
# Maximum size of a response of the discovery service, in bytes.
#    max-recv-bytes: 0

#    auth:
# User name at the discovery service, as user[:password].
#      username: ''
# That user's password.
#      password: ''
# Auth token for the discovery service.
#      token: ''

#    secure:
# Whether to connect to the discovery service without TLS.
#      insecure-transport: true
# Whether to accept any certificate of the discovery service.
#      insecure-skip-tls-verify: false
# Host name that the discovery service's certificate must contain.
#      server-name: ''
# Client certificate for the discovery service.
#      cert: ''
# Key of that certificate.
#      key: ''
# CA certificate that verifies the discovery service.
#      cacert: ''

# Security

# The folder of actcd cert; a relative path begins beside this file. It needs the list members, and turns on TLS for
# clients and members, required client certificates, and authentication. Not set by default.
#certificates: certs
# Validity of certificates that are generated at the start, in years.
#self-signed-cert-validity: 1
# TLS cipher suites to offer, by IANA's names (empty means the defaults).
#cipher-suites: []
# Oldest TLS version to accept.
#tls-min-version: TLS1.2
# Newest TLS version to accept (empty means the newest available).
#tls-max-version: ''
# Origins of web pages that may send requests, such as https://example.org (* means all).
#cors: ''
# Host names that HTTP requests without TLS may address (* means all).
#host-whitelist: '*'

#client-transport-security:
# Server certificate for client connections.
#  cert-file: ''
# Key of that certificate.
#  key-file: ''
# Whether clients must have a certificate.
#  client-cert-auth: false
# Accepted for compatibility with etcd, whose gateway connects to its own client URLs; actcd's does not.
#  client-cert-file: ''
# Key of that certificate.
#  client-key-file: ''
# Certificate revocation list for clients.
#  crl-file: ''
# Common names that are accepted in clients' certificates.
#  allowed-cn: []
# Host names that are accepted in clients' certificates.
#  allowed-hostname: []
# Whether to skip checking clients' addresses against their certificates.
#  skip-client-san-verification: false
# CA certificate that verifies clients, who then must have a certificate.
#  trusted-ca-file: ''
# Whether to serve clients with a certificate generated at the start.
#  auto-tls: false

#peer-transport-security:
# Server certificate for peer connections.
#  cert-file: ''
# Key of that certificate.
#  key-file: ''
# Whether peers must have a certificate.
#  client-cert-auth: false
# Client certificate for connections to peers; if empty, peer-cert-file.
#  client-cert-file: ''
# Key of that certificate.
#  client-key-file: ''
# CA certificate that verifies peers.
#  trusted-ca-file: ''
# Common names that are accepted in peers' certificates.
#  allowed-cn: []
# Host names that are accepted in peers' certificates.
#  allowed-hostname: []
# Whether to serve peers with a certificate generated at the start.
#  auto-tls: false
# Certificate revocation list for peers.
#  crl-file: ''
# Whether to skip checking peers' addresses against their certificates.
#  skip-client-san-verification: false

# Auth

# Type of auth tokens and its options: simple or jwt.
#auth-token: simple
# Cost of hashing a password with bcrypt, from 4 to 31.
#bcrypt-cost: 10
# Lifetime of a simple token, in seconds.
#auth-token-ttl: 300

# Profiling and Monitoring

# Whether to serve profiles below /debug/pprof/.
#enable-pprof: false
# Level of detail of the metrics: basic, or extensive with histograms of call durations.
#metrics: basic
# Additional URLs to listen on for metrics and health.
#listen-metrics-urls: ''

# Logging

# Accepted for compatibility with etcd; only zap, whose format the log has.
#logger: zap
# Where the log goes: default and stderr, stdout, systemd/journal, and paths of files.
#log-outputs: [default]
# Lowest level that is logged: debug, info, warn, error, panic or fatal. The pages that debug turns on follow the
# level at the start.
#log-level: info
# json or console. Default: json, or console on a terminal.
#log-format: ''
# Whether to rotate the log file; the outputs must then include exactly one file.
#enable-log-rotation: false
# When to rotate: maxsize in MB, maxage in days, maxbackups, localtime, compress.
#log-rotation-config-json: '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}'
# Duration above which a request is logged as slow. Default: 300ms.
#warning-unary-request-duration: 300000000

# Distributed tracing

# Whether to send traces.
#enable-distributed-tracing: false
# Address of the collector.
#distributed-tracing-address: localhost:4317
# Name of the service, equal on all members.
#distributed-tracing-service-name: etcd
# Name of the instance, different on each member.
#distributed-tracing-instance-id: ''
# Number of requests per million that are traced.
#distributed-tracing-sampling-rate: 0

# Features

# Interval at which the leader compares all members' keys (0 means never). Default: 4h0m0s.
#corrupt-check-time: 14400000000000
# Interval at which the leader compares the members' compaction hashes. Default: 1m0s.
#compact-hash-check-time: 60000000000
# Number of revisions that a compaction removes per batch (0 means 1000).
#compaction-batch-limit: 0
# Pause between two batches of a compaction that keeps up with the writes (0 means 10ms). An idle member skips a pause
# of up to 10ms.
#compaction-sleep-interval: 0
# Duration above which applying a batch of entries is logged as slow. Default: 100ms.
#warning-apply-duration: 100000000
# Interval of a watch's progress notifications (0 means 10m; at least 100ms).
#watch-progress-notify-interval: 0
# Unused space in megabytes above which the store is defragmented at the start (0 means never).
#bootstrap-defrag-threshold-megabytes: 0
# Maximum number of learners in the cluster; must be equal on all members.
#max-learners: 1
# Interval of checks during a downgrade. Default: 5s.
#downgrade-check-time: 5000000000

# Unsafe feature

# Whether to start a new cluster of this member alone from its data, with the last writes in its log.
#force-new-cluster: false
# Whether to acknowledge writes before they are synced to disk. For tests only: a power failure loses them.
#unsafe-no-fsync: false

# Beyond etcd

# Engine that serves gRPC: native is actcd's own implementation, grpcio relays the calls to Google's library.
#engine: native
# etcd release that this member reports to clients and other members. With an older release the cluster version stays
# at it, and a downgrade to it can complete.
#emulated-version: '3.7'
# Whether to serve gRPC server reflection, for tools such as grpcurl.
#enable-grpc-reflection: false
# Whether connections to peers and discovery-endpoints follow HTTP_PROXY, HTTPS_PROXY and NO_PROXY, as in etcd.
#peer-proxy-from-environment: false
# Whether existing data keeps its history when automatic compaction is turned on. That applies to a cluster with the
# list members that began without automatic compaction, and to any older store that was never compacted.
#auto-compaction-spares-old-data: false
# File with a password for the user root. The member serves clients only once authentication is on, and turns it on
# itself. An existing root keeps its password. With an empty value, authentication must be on already. Not set by
# default.
#initial-root-password-file: /etc/actcd/root-password
# Minimum length of a user's password, in characters; 0 also accepts an empty one, as etcd does.
#auth-password-characters-min: 0
# From etcd up to 3.5: run a gRPC proxy for the initial cluster instead of a member (readonly: reads only).
#proxy: 'off'
# How the log is synced beside the event loop: by the kernel (io_uring or Linux AIO) where available, or by a thread.
#log-sync: kernel
# Where the actors run: on one shared event loop, which is faster, or each on a thread of its own.
#dispatcher: loop
# With dispatcher: threads, keep the actors on one CPU that no other member has taken (Linux only).
#pin-actors: false
# Extensions to run, as a list of {actor: "package.module:Class", options: {...}}.
#extensions: []
# Limits, as a list of {prefix, keys, bytes, history-bytes}, {user, requests-per-second, bytes-per-second}, or the
# same with address instead of user; each may have report-only. A running member follows changes.
#limits: []

# A cluster that runs itself

# Name and peer URL of each member, as name=URL. With this list, the cluster bootstraps itself, follows changes of the
# list, and replaces members that have lost their data. A member's name is its host name by default.
#members: []
# Shortest list of members by which a member is removed.
#members-min: 3
# When members without data bootstrap a new cluster. With never, a loss of all disks does not end in an empty store.
#found-cluster: when-all-empty
# Whether a listed member moves damaged data aside, and gets the data of the others; at most once a day.
#rebuild-damaged: true
