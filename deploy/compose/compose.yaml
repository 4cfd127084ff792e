# Three members on one machine. docs/cluster.md explains it.
#   echo ACTCD_INSTALLED_AT=$(date +%s) >> .env    # only at the installation
#   docker compose up --detach --wait
name: actcd

x-member: &member
  build: {context: ../.., dockerfile: Containerfile}
  restart: unless-stopped
  environment:
    ETCD_CONFIG_FILE: /etc/actcd/actcd.yaml
    # For an hour from this time, an archive with restore-on-start may be missing, so that the cluster can begin.
    ACTCD_INSTALLED_AT: ${ACTCD_INSTALLED_AT:-}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 30s
  healthcheck:
    test: [CMD, python, -c, "import http.client as h; c = h.HTTPConnection('127.0.0.1', 2381); c.request('GET', '/readyz'); r = c.getresponse(); print(r.read().decode()); raise SystemExit(r.status != 200)"]
    interval: 5s
    timeout: 5s
    start_period: 60s

# The folder, not the file: an editor replaces the file, and a container would keep the old one.
x-config: &config ./config:/etc/actcd:ro,z

# A member finds its entry in the list by its host name. None is healthy alone, so none depends on another.
services:
  a:
    <<: *member
    hostname: a
    ports: ["127.0.0.1:2379:2379"]
    volumes: [*config, "data-a:/var/lib/actcd", "tmp-a:/tmp"]
  b:
    <<: *member
    hostname: b
    ports: ["127.0.0.1:22379:2379"]
    volumes: [*config, "data-b:/var/lib/actcd", "tmp-b:/tmp"]
  c:
    <<: *member
    hostname: c
    ports: ["127.0.0.1:32379:2379"]
    volumes: [*config, "data-c:/var/lib/actcd", "tmp-c:/tmp"]

volumes:
  data-a:
  data-b:
  data-c:
  # Not tmpfs, which is memory: an archive's writer needs room for two copies of the store.
  tmp-a:
  tmp-b:
  tmp-c:
