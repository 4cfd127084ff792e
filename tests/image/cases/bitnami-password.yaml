# Bitnami's image with a password, and with its user.
x-password: sesame
services:
  etcd:
    user: "1001"
    environment: {ALLOW_NONE_AUTHENTICATION: "no", ETCD_ROOT_PASSWORD: sesame}
    volumes: ["data:/bitnami/etcd"]
    healthcheck: {test: [CMD-SHELL, "/opt/bitnami/etcd/bin/etcdctl --user=root:sesame endpoint health"]}
volumes: {data: {}}
