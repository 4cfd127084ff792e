{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "actcd.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "actcd.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports: [{port: 2379}, {port: 2381}]
  - ports: [{port: 2380}]
    from:
    - podSelector:
        matchLabels:
          {{- include "actcd.selector" . | nindent 10 }}
{{- end }}
