{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) (include "actcd.seesCluster" .) }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace (include "actcd.rootSecret" .) }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "actcd.metadata" (list . "-root") | nindent 2 }}
  annotations:
    # The volumes outlast the release, and root keeps this password in them.
    helm.sh/resource-policy: keep
data:
  root-password: {{ dig "data" "root-password" (randAlphaNum 32 | b64enc) $existing | quote }}
{{- end }}
