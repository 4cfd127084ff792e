# /etc/actcd/actcd.yaml on every machine, for the unit config/systemd/actcd.service. A member finds its entry by its
# host name. Members follow changes of the list while they run.
members:
- a=https://a.example.org:2380
- b=https://b.example.org:2380
- c=https://c.example.org:2380

# TLS, client certificates and authentication, with the files of `actcd cert` in /etc/actcd/certs.
certificates: certs

data-dir: /var/lib/actcd
listen-metrics-urls: http://127.0.0.1:2381

# History older than this is removed for good. Without this line, it grows until the quota of 2 GiB stops all writes.
auto-compaction-retention: 1h
