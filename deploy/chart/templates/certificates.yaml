{{- if and .Values.tls.enabled .Values.tls.certManager.enabled }}
{{- $name := include "actcd.name" . }}
{{- $issuer := .Values.tls.certManager.issuerRef | default (dict "name" (printf "%s-ca" $name)) }}
{{- if not .Values.tls.certManager.issuerRef }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "actcd.metadata" (list . "-self-signed") | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "actcd.metadata" (list . "-ca") | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $name }}-ca
  secretName: {{ $name }}-ca
  duration: 87600h
  # A renewal keeps the key, so that earlier certificates stay valid.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef:
    name: {{ $name }}-self-signed
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "actcd.metadata" (list . "-ca") | nindent 2 }}
spec:
  ca:
    secretName: {{ $name }}-ca
---
{{- end }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "actcd.metadata" (list . "-server") | nindent 2 }}
spec:
  secretName: {{ include "actcd.serverSecret" . | quote }}
  commonName: actcd-server
  dnsNames:
  - {{ $name }}
  - {{ $name }}.{{ .Release.Namespace }}
  - {{ $name }}.{{ .Release.Namespace }}.svc
  - {{ include "actcd.clientHost" . }}
  - "*.{{ include "actcd.peerDomain" . }}"
  - localhost
  {{- range .Values.tls.certManager.extraDnsNames }}
  - {{ quote . }}
  {{- end }}
  ipAddresses: [127.0.0.1]
  usages: [digital signature, server auth]
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef:
    {{- toYaml $issuer | nindent 4 }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "actcd.metadata" (list . "-peer") | nindent 2 }}
spec:
  secretName: {{ include "actcd.peerSecret" . | quote }}
  commonName: {{ .Values.tls.peerCommonName | default "actcd-peer" | quote }}
  # A member compares these with the reverse entries of a peer's address, which has one for each service.
  dnsNames:
  - "*.{{ include "actcd.peerDomain" . }}"
  - "*.{{ include "actcd.clientHost" . }}"
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef:
    {{- toYaml $issuer | nindent 4 }}
{{- end }}
