# As in the cluster of GreptimeTeam/greptimedb, which has etcd's image.
x-needs-user: "0:0"
services:
  etcd:
    entrypoint: /usr/local/bin/etcd
    command: >-
      --name=etcd0 --data-dir=/var/lib/etcd --heartbeat-interval=250 --election-timeout=1250
      --listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://etcd:2379
      --listen-peer-urls=http://0.0.0.0:2380 --initial-advertise-peer-urls=http://etcd:2380
      --initial-cluster=etcd0=http://etcd:2380 --initial-cluster-state=new --initial-cluster-token=etcd-cluster
    volumes: ["./data:/var/lib/etcd"]
    healthcheck: {test: [CMD, etcdctl, "--endpoints=http://etcd:2379", endpoint, health]}
