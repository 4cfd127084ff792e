{{- /*
A chart that is only rendered cannot read root's password, and a rendered Secret would overwrite it. So a Job creates
the Secret if it is missing. For Argo CD these hooks run before it prunes; for kubectl they are ordinary objects.
*/}}
{{- define "actcd.rootSecretHook" -}}
{{ include "actcd.metadata" . }}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}

{{- define "actcd.rootSecretPod" -}}
metadata:
  # Without the members' labels, which the services select. A sidecar would never end.
  labels:
    sidecar.istio.io/inject: "false"
  annotations:
    linkerd.io/inject: disabled
spec:
  restartPolicy: OnFailure
  serviceAccountName: {{ include "actcd.name" . }}-root
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" }}
  {{- with get $.Values $key }}
  {{- dict $key . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  containers:
  - name: create
    image: {{ quote .Values.image }}
    imagePullPolicy: {{ .Values.imagePullPolicy }}
    command:
    {{- list "python" "-c" (.Files.Get "scripts/root_secret.py") .Release.Namespace (include "actcd.rootSecret" .) | toYaml | nindent 4 }}
    terminationMessagePolicy: FallbackToLogsOnError
    resources:
      requests: {cpu: 50m, memory: 64Mi}
      limits: {cpu: 500m, memory: 64Mi}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
{{- end }}

{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) (not (include "actcd.seesCluster" .)) }}
{{- $account := printf "%s-root" (include "actcd.name" .) }}
{{- $pod := include "actcd.rootSecretPod" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "actcd.rootSecretHook" (list . "-root") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "actcd.rootSecretHook" (list . "-root") | nindent 2 }}
rules:
- {apiGroups: [""], resources: [secrets], verbs: [create]} # which Kubernetes cannot limit to a name
- {apiGroups: [""], resources: [secrets], verbs: [patch], resourceNames: [{{ include "actcd.rootSecret" . }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "actcd.rootSecretHook" (list . "-root") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}}
subjects:
- {kind: ServiceAccount, name: {{ $account }}, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* The pod of a Job cannot change, so another pod needs another name. */}}
  {{- include "actcd.rootSecretHook" (list . (printf "-root-%s" (sha256sum $pod | trunc 7))) | nindent 2 }}
spec:
  ttlSecondsAfterFinished: 600
  template:
    {{- $pod | nindent 4 }}
{{- end }}
