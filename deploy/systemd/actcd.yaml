# /etc/actcd/actcd.yaml on every machine, for the unit config/systemd/actcd.service. A member finds its entry by its
# host name. Members follow changes of the list while they run.
members:
- a=https://a.example.org:2380
- b=https://b.example.org:2380
- c=https://c.example.org:2380

data-dir: /var/lib/actcd
listen-client-urls: https://0.0.0.0:2379
listen-metrics-urls: http://127.0.0.1:2381
initial-root-password-file: /etc/actcd/root-password

# History older than this is removed for good. Without this line, it grows until the quota of 2 GiB stops all writes.
auto-compaction-retention: 1h

# Each machine has a certificate for its own host name, for servers and clients, with the common name actcd-peer.
# `actcd cert --config-file` with this file creates them.
client-transport-security:
  cert-file: /etc/actcd/member.pem
  key-file: /etc/actcd/member.key
peer-transport-security:
  cert-file: /etc/actcd/member.pem
  key-file: /etc/actcd/member.key
  trusted-ca-file: /etc/actcd/ca.pem
  client-cert-auth: true
  allowed-cn: [actcd-peer]
