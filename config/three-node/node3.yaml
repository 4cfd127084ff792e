# One of three members on this machine, without the list of ../cluster.yaml. On separate machines, replace the
# addresses: each member listens on its own, and initial-cluster is equal on all. ../actcd.sample.yaml lists all settings.

name: node3

# All data of the member. To start with an empty store, remove the directories of all three members.
data-dir: node3.etcd

# Address for clients, which can use any member.
listen-client-urls: http://127.0.0.1:32379
advertise-client-urls: http://127.0.0.1:32379

# Address for the other members.
listen-peer-urls: http://127.0.0.1:32380
initial-advertise-peer-urls: http://127.0.0.1:32380

# The first members of the cluster. Only the first start reads this; add later members with `actcd member add`.
initial-cluster: node1=http://127.0.0.1:2380,node2=http://127.0.0.1:22380,node3=http://127.0.0.1:32380
initial-cluster-token: three-node-example
initial-cluster-state: new

# The console at http://127.0.0.1:32379/console; see docs/console.md.
extensions:
- actor: "actcd.extensions.console.actor:ConsoleActor"
  options: {changes: true}
