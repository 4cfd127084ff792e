{{- define "actcd.pod" -}}
metadata:
  labels:
    {{- merge (include "actcd.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 4 }}
  annotations:
    {{- merge (dict "checksum/settings" (include "actcd.restartChecksum" .)) .Values.podAnnotations | toYaml | nindent 4 }}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- range $key := list "imagePullSecrets" "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" }}
  {{- with get $.Values $key }}
  {{- dict $key . | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- if not .Values.affinity }}
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
      - weight: 100
        podAffinityTerm:
          topologyKey: {{ . }}
          labelSelector:
            matchLabels:
              {{- include "actcd.selector" $ | nindent 14 }}
      {{- end }}
  {{- end }}
  containers:
  - name: actcd
    image: {{ required "set image to an image built from actcd's Containerfile, such as registry.example.org/actcd:0.11.0" .Values.image | quote }}
    imagePullPolicy: {{ .Values.imagePullPolicy }}
    command: [actcd]
    env:
    {{- /* A variable instead of a flag, so that `actcd cluster` finds the file, too. */}}
    - name: ETCD_CONFIG_FILE
      value: /etc/actcd/config/actcd.yaml
    - name: ACTCD_INSTALLED_AT
      valueFrom:
        configMapKeyRef: {name: {{ include "actcd.name" . }}, key: installed-at, optional: true}
    {{- with .Values.extraEnv }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- with .Values.archive.credentialsSecret }}
    envFrom:
    - secretRef:
        name: {{ quote . }}
    {{- end }}
    ports:
    - {name: client, containerPort: 2379}
    - {name: peer, containerPort: 2380}
    - {name: metrics, containerPort: 2381}
    startupProbe:
      httpGet: {path: /livez, port: metrics}
      periodSeconds: 2
      timeoutSeconds: 2
      failureThreshold: {{ div .Values.probes.startupSeconds 2 }}
    livenessProbe:
      httpGet: {path: /livez, port: metrics}
      periodSeconds: 10
      timeoutSeconds: 5
      failureThreshold: {{ div .Values.probes.livenessSeconds 10 }}
    readinessProbe:
      httpGet: {path: /readyz, port: metrics}
      periodSeconds: 3
      timeoutSeconds: 3
      failureThreshold: 3
    terminationMessagePolicy: FallbackToLogsOnError
    resources:
      {{- toYaml .Values.resources | nindent 6 }}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
    volumeMounts:
    - {name: data, mountPath: /var/lib/actcd}
    - {name: tmp, mountPath: /tmp}
    {{- /* Whole folders: a file that is mounted with subPath never changes. */}}
    - {name: config, mountPath: /etc/actcd/config, readOnly: true}
    {{- $secrets := dict }}
    {{- if .Values.auth.enabled }}
    {{- $_ := set $secrets "auth" (include "actcd.rootSecret" .) }}
    {{- end }}
    {{- if .Values.tls.enabled }}
    {{- $_ := set $secrets "server-tls" (include "actcd.serverSecret" .) }}
    {{- $_ := set $secrets "peer-tls" (include "actcd.peerSecret" .) }}
    {{- end }}
    {{- range $volume, $_ := $secrets }}
    - {name: {{ $volume }}, mountPath: /etc/actcd/{{ $volume }}, readOnly: true}
    {{- end }}
    {{- with .Values.extraVolumeMounts }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  volumes:
  - name: tmp
    emptyDir: {}
  - name: config
    configMap:
      name: {{ include "actcd.name" . }}
  {{- range $volume, $secret := $secrets }}
  - name: {{ $volume }}
    secret:
      secretName: {{ quote $secret }}
      defaultMode: 288 # 0440
  {{- end }}
  {{- with .Values.extraVolumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
