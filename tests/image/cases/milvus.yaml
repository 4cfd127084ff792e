# As in Milvus' standalone deployment, which has etcd's image. The engine creates the folder for root.
x-needs-user: "0:0"
services:
  etcd:
    command: etcd -advertise-client-urls=http://etcd:2379 -listen-client-urls http://0.0.0.0:2379 --data-dir /etcd
    environment:
      ETCD_AUTO_COMPACTION_MODE: revision
      ETCD_AUTO_COMPACTION_RETENTION: "1000"
      ETCD_QUOTA_BACKEND_BYTES: "4294967296"
      ETCD_SNAPSHOT_COUNT: "50000"
    volumes: ["./data:/etcd"]
    healthcheck: {test: [CMD, etcdctl, endpoint, health]}
