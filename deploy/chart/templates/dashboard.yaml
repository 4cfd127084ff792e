{{- if .Values.monitoring.dashboard }}
{{- $name := include "actcd.name" . }}
{{- $title := printf "actcd: %s/%s" .Release.Namespace $name }}
{{- $dashboard := mergeOverwrite (.Files.Get "dashboards/actcd.json" | fromJson) (dict "title" $title "uid" (sha1sum $title)) }}
{{- $selected := dict "namespace" .Release.Namespace "job" (printf "%s-peers" $name) }}
{{- range $variable := $dashboard.templating.list }}
{{- with get $selected $variable.name }}
{{- $_ := set $variable "current" (dict "text" . "value" .) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "actcd.metadata" (list . "-dashboard") | nindent 2 }}
    {{- .Values.monitoring.dashboardLabels | default (dict "grafana_dashboard" "1") | toYaml | nindent 4 }}
data:
  {{ .Release.Namespace }}-{{ $name }}.json: {{ toJson $dashboard | quote }}
{{- end }}
