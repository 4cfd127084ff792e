# Flags after the image's name, with a named volume at Milvus' path.
services:
  etcd:
    command: --data-dir /etcd --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd:2379
    volumes: ["data:/etcd"]
volumes: {data: {}}
