{{- /*
A rollback renders nothing, so it skips the checks in statefulset.yaml. helm first runs this pod of the revision that it
returns to, which makes the same checks against the ConfigMap of the running revision.
*/}}
{{- if include "actcd.seesCluster" . }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "actcd.name" . }}-shrink-guard
  namespace: {{ .Release.Namespace | quote }}
  # Without the members' labels, which the services select. A sidecar would never end.
  labels:
    sidecar.istio.io/inject: "false"
  annotations:
    linkerd.io/inject: disabled
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- range $key := list "imagePullSecrets" "serviceAccountName" "nodeSelector" "tolerations" }}
  {{- with get $.Values $key }}
  {{- dict $key . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  containers:
  - name: guard
    image: {{ quote .Values.image }}
    imagePullPolicy: {{ .Values.imagePullPolicy }}
    command:
    - sh
    - -c
    - |
      cd /running
      [ -f replicas ] && [ "`cat replicas`" -gt {{ int .Values.replicas }} ] || exit 0
      [ "`cat replicas`" -lt {{ mul .Values.replicas 2 }} ] && [ "`cat pod-checksum`" = {{ include "actcd.pod" . | sha256sum }} ] && exit 0
      echo "This rollback removes half of the members, or removes some and restarts the others: the cluster would lose its majority."
      echo "Nothing was changed. Roll back to the deployed revision, which ends the state pending-rollback. Then change replicas in an upgrade of its own."
      exit 1
    terminationMessagePolicy: FallbackToLogsOnError
    resources:
      requests: {cpu: 10m, memory: 32Mi}
      limits: {cpu: 100m, memory: 32Mi}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
    volumeMounts:
    - {name: running, mountPath: /running, readOnly: true}
  volumes:
  - name: running
    configMap:
      name: {{ include "actcd.name" . }}
      optional: true
{{- end }}
