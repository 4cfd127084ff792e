# As in coze-dev/coze-studio, which calls the scripts of Bitnami's image from a shell. The chown fails without harm.
services:
  etcd:
    user: root
    command: >-
      bash -c "/opt/bitnami/scripts/etcd/setup.sh; chown -R etcd:etcd /bitnami/etcd; chmod g+s /bitnami/etcd;
      exec /opt/bitnami/scripts/etcd/entrypoint.sh /opt/bitnami/scripts/etcd/run.sh"
    environment:
      ALLOW_NONE_AUTHENTICATION: "yes"
      ETCD_AUTO_COMPACTION_MODE: revision
      ETCD_AUTO_COMPACTION_RETENTION: "1000"
      ETCD_QUOTA_BACKEND_BYTES: "4294967296"
    volumes: ["./data:/bitnami/etcd"]
    healthcheck: {test: [CMD, etcdctl, endpoint, health]}
