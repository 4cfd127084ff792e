# For clients: the members that are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "actcd.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "actcd.selector" . | nindent 4 }}
  ports:
  - {name: client, port: 2379, targetPort: client}
---
# The names of the pods. Members need them before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "actcd.metadata" (list . "-peers") | nindent 2 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "actcd.selector" . | nindent 4 }}
  ports:
  - {name: client, port: 2379, targetPort: client}
  - {name: peer, port: 2380, targetPort: peer}
  - {name: metrics, port: 2381, targetPort: metrics}
