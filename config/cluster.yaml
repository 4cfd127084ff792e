# Three members on this machine, as started by `make cluster`: actcd --config-file cluster.yaml --name node1, and so on.
# Each serves clients one port below its peer port, and keeps its data in NAME.etcd. To start with an empty store,
# remove all three directories. docs/cluster.md explains the list, and actcd.sample.yaml has all settings.
members:
- node1=http://127.0.0.1:2380
- node2=http://127.0.0.1:22380
- node3=http://127.0.0.1:32380

# The console at http://127.0.0.1:2379/console; see docs/console.md.
extensions:
- actor: "actcd.extensions.console.actor:ConsoleActor"
  options: {changes: true}
