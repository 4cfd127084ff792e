{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) }}
{{- if not (include "actcd.seesCluster" .) }}
{{- fail "set auth.existingSecret to a Secret with the key root-password. Without access to the cluster, as with helm template and Argo CD, each rendering would overwrite root's password with a new one. For a preview, use --dry-run=server" }}
{{- end }}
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
