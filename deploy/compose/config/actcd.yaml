# The file of all members. They follow changes of the list while they run.
members:
- a=http://a:2380
- b=http://b:2380
- c=http://c:2380

data-dir: /var/lib/actcd
listen-client-urls: http://0.0.0.0:2379
listen-metrics-urls: http://0.0.0.0:2381

# History older than this is removed for good. Without this line, it grows until the quota of 2 GiB stops all writes.
auto-compaction-retention: 1h
# A cluster that began without automatic compaction keeps its history, until you remove this line.
auto-compaction-spares-old-data: true

# For authentication, put a password into this folder, in a file that the user 2379 can read:
#initial-root-password-file: /etc/actcd/root-password
