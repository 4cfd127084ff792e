# A static cluster of Bitnami's image, with the password in a secret.
x-password: sesame
x-member: &member
  secrets: [password]
  healthcheck: {test: [CMD, /opt/bitnami/scripts/etcd/healthcheck.sh]}
x-variables: &variables
  ETCD_INITIAL_CLUSTER: a=http://a:2380,b=http://b:2380,c=http://c:2380
  ETCD_INITIAL_CLUSTER_STATE: new
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_ROOT_PASSWORD_FILE: /run/secrets/password
services:
  a:
    <<: *member
    environment: {<<: *variables, ETCD_NAME: a, ETCD_INITIAL_ADVERTISE_PEER_URLS: "http://a:2380", ETCD_ADVERTISE_CLIENT_URLS: "http://a:2379"}
    volumes: ["data-a:/bitnami/etcd"]
  b:
    <<: *member
    environment: {<<: *variables, ETCD_NAME: b, ETCD_INITIAL_ADVERTISE_PEER_URLS: "http://b:2380", ETCD_ADVERTISE_CLIENT_URLS: "http://b:2379"}
    volumes: ["data-b:/bitnami/etcd"]
  c:
    <<: *member
    environment: {<<: *variables, ETCD_NAME: c, ETCD_INITIAL_ADVERTISE_PEER_URLS: "http://c:2380", ETCD_ADVERTISE_CLIENT_URLS: "http://c:2379"}
    volumes: ["data-c:/bitnami/etcd"]
volumes: {data-a: {}, data-b: {}, data-c: {}}
secrets: {password: {file: ./password}}
