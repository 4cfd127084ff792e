# Required: an image built from actcd's Containerfile, such as registry.example.org/actcd:0.11.0.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# 1, 3, 5, 7 or 9. Change it with `helm upgrade`: `kubectl scale` does not change the list of members.
replicas: 3

# In a rolling upgrade, a new pod runs this long before the next one stops. It must cover the time for which the
# cluster's DNS caches a pod's old address. Evictions ignore it.
minReadySeconds: 30

# Settings of actcd.sample.yaml, merged over the chart's. A change restarts the pods one at a time, except for limits,
# extensions, log-level, members-min, found-cluster and rebuild-damaged, which running members follow.
config: {}
#  found-cluster: never
#  auto-compaction-retention: 1h   # the default for new volumes; "0" keeps all history

# Texts by file name, which appear beside the configuration in /etc/actcd/config: schemas, and modules of extensions.
# For example: --set-file 'files.counter\.py=counter.py'. Secrets belong into extraVolumes.
files: {}

auth:
  # Members turn authentication on before they serve a client. Switching this off leaves it on in an existing cluster.
  enabled: true
  # A Secret with root's first password in the key root-password. Without one, the chart generates NAME-root.
  # If it is only rendered, as by Argo CD, a Job with the right to create Secrets does that.
  existingSecret: ""

tls:
  # Required: true for TLS with clients and between members, or false to send passwords and data in clear text.
  # An upgrade of a release without TLS may omit it. Switching it in a running cluster interrupts the service.
  enabled: null
  # Secrets with tls.crt, tls.key and ca.crt; by default NAME-server-tls and NAME-peer-tls. Renewals need no restart.
  serverSecret: ""
  peerSecret: ""
  # Only certificates with this common name are accepted from peers, so that a client's cannot pose as a member.
  # Empty accepts all of the peers' authority.
  peerCommonName: actcd-peer
  # Clients need a certificate of the authority in serverSecret. Its common name is their user.
  requireClientCertificates: false
  certManager:
    # cert-manager writes both Secrets.
    enabled: false
    # An issuer that provides ca.crt, such as {kind: ClusterIssuer, name: internal}. Without one, the chart creates an
    # authority for this cluster, with the Issuer NAME-ca.
    issuerRef: {}
    # Further names by which clients reach the cluster.
    extraDnsNames: []

archive:
  # Continuous backup to s3://BUCKET/PREFIX, gs://..., az://..., or a folder that all pods share (see extraVolumes).
  to: ""
  # Further options, such as {prune: true, restore-on-start: true}. If the chart is only rendered, as by Argo CD,
  # restore-on-start needs start-anew: true until the cluster has started for the first time.
  options: {}
  # A Secret whose keys become environment variables, such as AWS_ACCESS_KEY_ID.
  credentialsSecret: ""

# Kubernetes does not let an upgrade change these two.
storage:
  # By default 10Gi, which holds a full quota of ordinary keys, or the size that the release has.
  # For a larger quota, or long keys with small values, choose more: see docs/sizing.md.
  size: ""
  className: ""

service:
  type: ClusterIP
  annotations: {}

networkPolicy:
  # Only members can reach the port for peers. Clients and metrics stay open.
  enabled: true

monitoring:
  # Both need the Prometheus Operator.
  serviceMonitor: false
  alerts: false
  # The labels by which your Prometheus selects them.
  labels: {}
  interval: 30s
  # A ConfigMap with a dashboard, and the labels by which Grafana's sidecar selects it; by default grafana_dashboard: "1".
  dashboard: false
  dashboardLabels: {}

probes:
  # Probes get no answer while a member opens its data. These times must be enough for that.
  startupSeconds: 3600
  livenessSeconds: 600

resources:
  requests:
    cpu: 250m
    # 256Mi for the member, and 1Gi for the entries that a slow member lacks (docs/sizing.md#memory).
    memory: 1280Mi

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 2379
  runAsGroup: 2379
  fsGroup: 2379
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# NAME, the name of all objects. By default it is the release's, followed by -actcd unless it contains that.
fullnameOverride: ""
clusterDomain: cluster.local
# An existing account, for example one with a cloud's role for the archive.
serviceAccountName: ""
priorityClassName: ""
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
# By default, members prefer different nodes and zones.
affinity: {}
topologySpreadConstraints: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
