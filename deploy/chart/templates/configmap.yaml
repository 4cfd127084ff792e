{{- include "actcd.checkTls" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "actcd.metadata" (list . "") | nindent 2 }}
data:
  actcd.yaml: |
    {{- include "actcd.config" . | nindent 4 }}
  compacts-by-default: {{ include "actcd.compactsByDefault" . | quote }}
  installed-at: {{ include "actcd.installedAt" . | quote }}
  # For the hook that guards rollbacks.
  replicas: {{ int .Values.replicas | quote }}
  pod-checksum: {{ include "actcd.pod" . | sha256sum | quote }}
  {{- range $name, $content := .Values.files }}
  {{- if has $name (list "actcd.yaml" "compacts-by-default" "installed-at" "replicas" "pod-checksum") }}
  {{- fail (printf "files: the chart uses the name %s itself" $name) }}
  {{- end }}
  {{ quote $name }}: {{ quote $content }}
  {{- end }}
