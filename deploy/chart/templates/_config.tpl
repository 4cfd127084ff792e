{{/*
"true" if the chart turns compaction on, which it does only for new data: removed history cannot be brought back. The
ConfigMap carries the decision to later upgrades. A chart that is only rendered leaves it to the members.
*/}}
{{- define "actcd.compactsByDefault" -}}
{{- $name := include "actcd.name" . -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace $name -}}
{{- dig "data" "compacts-by-default" "false" . -}}
{{- else -}}
{{- and .Release.IsInstall (not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name))) -}}
{{- end -}}
{{- end }}

{{/*
The time of the installation in seconds since 1970, or nothing. For an hour from then, restore-on-start accepts a missing
archive. The ConfigMap carries it to later upgrades, so that one can correct a value before the first start. A chart that
is only rendered cannot tell an installation from an upgrade.
*/}}
{{- define "actcd.installedAt" -}}
{{- $name := include "actcd.name" . -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace $name -}}
{{- dig "data" "installed-at" "" . -}}
{{- else -}}
{{- $hasVolume := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) -}}
{{- if and .Release.IsInstall (include "actcd.seesCluster" .) (not $hasVolume) }}{{ now | unixEpoch }}{{ end -}}
{{- end -}}
{{- end }}

{{/*
Fails unless the values decide about TLS, or the release already runs without it. The chart generates no certificates,
because each rendering would replace them. A dry run cannot see the release, and trusts that it is an upgrade.
*/}}
{{- define "actcd.checkTls" -}}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace (include "actcd.name" .) | dig "data" "actcd.yaml" "" | fromYaml -}}
{{- $runsWithout := get $running "members" | toString | contains "=http://" -}}
{{- $isDryRun := and .Release.IsUpgrade (not (include "actcd.seesCluster" .)) -}}
{{- if not (or (kindIs "bool" .Values.tls.enabled) $runsWithout $isDryRun) -}}
{{- fail "tls.enabled is not set, so passwords and data would travel in clear text.\nSet tls.enabled=true, with tls.certManager.enabled=true or your own Secrets. To do without TLS, or for a cluster that already runs without it, set tls.enabled=false" -}}
{{- end -}}
{{- end }}

{{/* The settings that the chart decides. */}}
{{- define "actcd.ownConfig" -}}
{{- $scheme := include "actcd.scheme" . -}}
members:
{{- range until (int .Values.replicas) }}
{{- $pod := printf "%s-%d" (include "actcd.name" $) . }}
- {{ $pod }}={{ $scheme }}://{{ $pod }}.{{ include "actcd.peerDomain" $ }}:2380
{{- end }}
{{- /* A folder in the volume, because the member cannot restrict the permissions of the mount point. */}}
data-dir: /var/lib/actcd/data
listen-client-urls: {{ $scheme }}://0.0.0.0:2379
listen-metrics-urls: http://0.0.0.0:2381
{{- if and (eq (include "actcd.compactsByDefault" .) "true") (ne (get .Values.config "auto-compaction-mode") "revision") }}
auto-compaction-retention: 1h
{{- if not (or (include "actcd.seesCluster" .) (hasKey .Values.config "auto-compaction-retention")) }}
auto-compaction-spares-old-data: true
{{- end }}
{{- end }}
{{- if .Values.auth.enabled }}
initial-root-password-file: /etc/actcd/auth/root-password
{{- end }}
{{- if .Values.tls.enabled }}
client-transport-security:
  cert-file: /etc/actcd/server-tls/tls.crt
  key-file: /etc/actcd/server-tls/tls.key
  {{- if .Values.tls.requireClientCertificates }}
  trusted-ca-file: /etc/actcd/server-tls/ca.crt
  client-cert-auth: true
  {{- end }}
peer-transport-security:
  cert-file: /etc/actcd/peer-tls/tls.crt
  key-file: /etc/actcd/peer-tls/tls.key
  trusted-ca-file: /etc/actcd/peer-tls/ca.crt
  client-cert-auth: true
  {{- with .Values.tls.peerCommonName }}
  allowed-cn: [{{ quote . }}]
  {{- end }}
{{- else if or .Values.tls.certManager.enabled .Values.tls.serverSecret .Values.tls.peerSecret .Values.tls.requireClientCertificates }}
{{- fail "the values below tls have no effect without tls.enabled=true" }}
{{- end }}
{{- end }}

{{/* The configuration file of all members. */}}
{{- define "actcd.config" -}}
{{- $config := mergeOverwrite (include "actcd.ownConfig" . | fromYaml) (deepCopy .Values.config) -}}
{{- /* The setting is a text, but --set makes a number of 0 or 1000. */ -}}
{{- range $key, $value := pick $config "auto-compaction-retention" -}}
{{- if has (kindOf $value) (list "int64" "float64") }}{{ $_ := set $config $key (toJson $value) }}{{ end -}}
{{- end -}}
{{- if .Values.archive.to -}}
{{- $options := merge (dict "to" .Values.archive.to) .Values.archive.options -}}
{{- $archive := dict "actor" "actcd.extensions.archive:ArchiveActor" "options" $options -}}
{{- $_ := set $config "extensions" (append ($config.extensions | default list) $archive) -}}
{{- end -}}
{{- toYaml $config -}}
{{- end }}

{{/*
The checksum of the settings that need a restart. The list must not start a rollout: that would wait for the new pods,
which wait until the old ones have the new list.
*/}}
{{- define "actcd.restartChecksum" -}}
{{- omit (include "actcd.config" . | fromYaml) "members" "members-min" "found-cluster" "rebuild-damaged" "limits" "extensions" "log-level" | toYaml | sha256sum -}}
{{- end }}
