{{/* At most 50 characters, because Kubernetes appends a hash to it in a label of 63. */}}
{{- define "actcd.name" -}}
{{- $name := ternary .Release.Name (printf "%s-actcd" .Release.Name) (contains "actcd" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | replace "." "-" | trunc 50 | trimSuffix "-" -}}
{{- end }}

{{- define "actcd.selector" -}}
app.kubernetes.io/name: actcd
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "actcd.labels" -}}
{{ include "actcd.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* Takes the root context, and the suffix of the object's name. */}}
{{- define "actcd.metadata" -}}
{{- $ := first . -}}
name: {{ include "actcd.name" $ }}{{ last . }}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- include "actcd.labels" $ | nindent 2 }}
{{- end }}

{{/* The size of the release's volumes, which no upgrade may change, or else the default. */}}
{{- define "actcd.volumeSize" -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "actcd.name" .) -}}
{{- dig "spec" "volumeClaimTemplates" (list dict) $running | first | dig "spec" "resources" "requests" "storage" "10Gi" -}}
{{- end }}

{{- define "actcd.scheme" -}}
{{ if .Values.tls.enabled }}https{{ else }}http{{ end }}
{{- end }}

{{- define "actcd.clientHost" -}}
{{ include "actcd.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "actcd.peerDomain" -}}
{{ include "actcd.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "actcd.rootSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-root" (include "actcd.name" .)) }}
{{- end }}

{{- define "actcd.serverSecret" -}}
{{ .Values.tls.serverSecret | default (printf "%s-server-tls" (include "actcd.name" .)) }}
{{- end }}

{{- define "actcd.peerSecret" -}}
{{ .Values.tls.peerSecret | default (printf "%s-peer-tls" (include "actcd.name" .)) }}
{{- end }}

{{/* Empty if the chart is only rendered, as by `helm template` and Argo CD. With a cluster, even an empty list has fields. */}}
{{- define "actcd.seesCluster" -}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}true{{ end -}}
{{- end }}
