# As in the example of apache/apisix-docker, which has Bitnami's image.
services:
  etcd:
    environment:
      ALLOW_NONE_AUTHENTICATION: "yes"
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd:2379
      ETCD_ENABLE_V2: "true"
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    volumes: ["data:/bitnami/etcd"]
volumes: {data: {}}
