# Rules for Prometheus. The chart replaces the selector of the job by that of its pods.
groups:
- name: actcd
  rules:
  - alert: ActcdNoMajority
    expr: max by (namespace, job) (actcd_cluster_failure_tolerance{job="actcd"}) < 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: The cluster has no healthy majority, and accepts no writes. `actcd cluster status` shows what it waits for.
  - alert: ActcdDown
    expr: absent(actcd_cluster_failure_tolerance{job="actcd"})
    for: 3m
    labels: {severity: critical}
    annotations:
      summary: No member reports metrics.
  - alert: ActcdMemberUnhealthy
    expr: max by (namespace, job, seat) (actcd_cluster_seat_healthy{job="actcd"}) == 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.seat }} is down, or does not keep up with the leader."
  - alert: ActcdWaiting
    expr: max by (namespace, job) (actcd_cluster_waiting{job="actcd"}) > 0
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: The members are not as listed, or their extensions differ. `actcd cluster status` shows what the cluster waits for.
  - alert: ActcdLeaderChanges
    expr: max by (namespace, job) (increase(etcd_server_leader_changes_seen_total{job="actcd"}[15m])) > 5
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The leader changes often. Look for slow disks, lost packets and throttled processors.
  - alert: ActcdQuotaNearlyUsed
    expr: etcd_mvcc_db_total_size_in_bytes{job="actcd"} / (etcd_server_quota_backend_bytes{job="actcd"} > 0) > 0.85
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "The store of {{ $labels.instance }} has {{ $value | humanizePercentage }} of its quota. `actcd du` shows what fills it."
  - alert: ActcdAlarm
    expr: max by (namespace, job, alarm_type) (etcd_debugging_server_alarms{job="actcd"}) > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "A {{ $labels.alarm_type }} alarm blocks writes. Remove its cause, and run `actcd alarm disarm`."
  - alert: ActcdCallCrashes
    expr: increase(actcd_call_crashes_total{job="actcd"}[15m]) > 0
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: "A bug has failed calls at {{ $labels.instance }}. The log event call-crashed has its stack."
  - alert: ActcdDiskFilling
    expr: actcd_disk_missing_bytes{job="actcd"} > 0
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "The volume of {{ $labels.instance }} lacks {{ $value | humanize }}B for that member's return by snapshot."
  - alert: ActcdDiskFull
    expr: actcd_disk_refuses_growth{job="actcd"} > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: "The volume of {{ $labels.instance }} is full, so it accepts only requests that free space."
  - alert: ActcdSlowDisk
    expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="actcd"}[5m])) > 0.5
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: "The slowest syncs of the log of {{ $labels.instance }} take {{ $value | humanizeDuration }}."
  - alert: ActcdCertificateExpires
    expr: actcd_certificate_expiry_timestamp_seconds{job="actcd"} - time() < clamp_max(0.2 * actcd_certificate_validity_seconds{job="actcd"}, 14 * 86400)
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The certificate in {{ $labels.setting }} of {{ $labels.instance }} has {{ $value | humanizeDuration }} left. After that, no new connection succeeds."
  - alert: ActcdConfigFileRefused
    expr: actcd_config_file_refused{job="actcd"} > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "{{ $labels.instance }} could not start again with its configuration file, or a file that it names. Its log and `actcd cluster status` name the cause."
  - alert: ActcdExtensionFailing
    expr: actcd_extension_failing{job="actcd"} > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The extension {{ $labels.extension }} of {{ $labels.instance }} does not do its work. The event extension-failing or extension-crashed in the member's log names the cause."
