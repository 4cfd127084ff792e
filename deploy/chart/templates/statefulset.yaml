{{- $name := include "actcd.name" . }}
{{- $pod := include "actcd.pod" . }}
{{- $replicas := int .Values.replicas }}
{{- /* Surplus pods stop at once, but are voters until the others have removed them. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $running := int .spec.replicas }}
{{- if le (mul $replicas 2) $running }}
{{- fail (printf "%d of the %d members are no majority, so the cluster would halt. Remove fewer than half of them in one upgrade" $replicas $running) }}
{{- end }}
{{- if and (lt $replicas $running) (ne (dig "metadata" "annotations" "checksum/pod" "" .) (sha256sum $pod)) }}
{{- fail "this upgrade removes members and restarts the others, so the cluster would lose its majority. Change replicas in an upgrade of its own" }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "actcd.metadata" (list . "") | nindent 2 }}
  annotations:
    checksum/pod: {{ sha256sum $pod | quote }}
spec:
  replicas: {{ $replicas }}
  serviceName: {{ $name }}-peers
  # No pod is ready before the others run.
  podManagementPolicy: Parallel
  {{- /* With --reuse-values, a release of an earlier chart lacks this value. */}}
  minReadySeconds: {{ .Values.minReadySeconds | default 30 | int }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      {{- include "actcd.selector" . | nindent 6 }}
  template:
    {{- $pod | nindent 4 }}
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .Values.storage.className }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests:
          storage: {{ .Values.storage.size | default (include "actcd.volumeSize" .) }}
