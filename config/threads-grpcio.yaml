# A single member with a thread for each actor, and grpcio: make run CONFIG=config/threads-grpcio.yaml
# Its data is that of single-node.yaml, which is faster. docs/grpcio.md lists the differences for clients.

# Each Pykka actor has a thread and a queue of its own. By default, the actors of the hot path share one event loop.
dispatcher: threads

# On Linux, these threads share one CPU, because passing Python's GIL between CPUs is slow.
pin-actors: true

# Google's library grpcio serves gRPC. By default, actcd's own HTTP/2 does.
engine: grpcio

name: node1
data-dir: default.etcd

# Addresses for clients. Each serves gRPC, the JSON gateway, the console, /metrics and the probes, so one is enough.
listen-client-urls: http://127.0.0.1:2379,http://127.0.0.1:2381
advertise-client-urls: http://127.0.0.1:2379

# Address for other members, if you add any.
listen-peer-urls: http://127.0.0.1:2380
initial-advertise-peer-urls: http://127.0.0.1:2380

# The console at http://127.0.0.1:2379/console; see docs/console.md.
extensions:
- actor: "actcd.extensions.console.actor:ConsoleActor"
  options: {changes: true}
