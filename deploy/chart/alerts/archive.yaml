groups:
- name: actcd-archive
  rules:
  - alert: ActcdArchiveBehind
    expr: max by (namespace, job, archive) (actcd_archive_lag_seconds{job="actcd"}) > 60
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: "The archive lacks the changes of the last {{ $value | humanizeDuration }}."
  - alert: ActcdArchiveFailing
    expr: max by (namespace, job, archive) (actcd_archive_failing_jobs{job="actcd"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: Jobs of the archive fail. The log names the cause.
  - alert: ActcdArchiveBaseOld
    expr: max by (namespace, job, archive) (actcd_archive_base_age_seconds{job="actcd"}) > 26 * 3600
    labels: {severity: warning}
    annotations:
      summary: The newest base of the archive is older than a day.
  - alert: ActcdArchiveUsersOld
    expr: max by (namespace, job, archive) (actcd_archive_users_age_seconds{job="actcd"}) > 300
    labels: {severity: warning}
    annotations:
      summary: The archive may lack the current users and roles.
  - alert: ActcdArchiveNeedsChoice
    expr: max by (namespace, job, archive) (actcd_archive_needs_choice{job="actcd"}) > 0
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: The cluster does not continue the history in its archive. Restore it, or accept its data with `actcd archive adopt`.
  - alert: ActcdArchiveWithoutWriter
    expr: max by (namespace, job, archive) (actcd_archive_writer{job="actcd"}) == 0 or absent(actcd_archive_writer{job="actcd"})
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: No member writes the archive.
