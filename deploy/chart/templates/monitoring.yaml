{{- if .Values.monitoring.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "actcd.metadata" (list . "") | nindent 2 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # The service of the peers also has the pods that are not ready.
  selector:
    matchLabels:
      {{- include "actcd.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
  - port: metrics
    interval: {{ .Values.monitoring.interval }}
{{- end }}
{{- if .Values.monitoring.alerts }}
{{- $pods := printf `namespace="%s",job="%s-peers"` .Release.Namespace (include "actcd.name" .) }}
{{- $rules := .Files.Get "alerts/cluster.yaml" }}
{{- if .Values.archive.to }}
{{- $rules = print $rules (.Files.Get "alerts/archive.yaml" | trimPrefix "groups:\n") }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "actcd.metadata" (list . "") | nindent 2 }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $rules | replace `job="actcd"` $pods | nindent 2 }}
{{- end }}
