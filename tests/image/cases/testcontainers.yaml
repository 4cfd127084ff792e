# As the etcd module of Testcontainers for Node.js starts etcd's image. It waits for "status":"SERVING" in the log.
services:
  etcd:
    command: >-
      etcd --name etcd-test --initial-advertise-peer-urls http://0.0.0.0:2380 --advertise-client-urls http://0.0.0.0:2379
      --listen-peer-urls http://0.0.0.0:2380 --listen-client-urls http://0.0.0.0:2379
