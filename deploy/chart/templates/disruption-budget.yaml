apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "actcd.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "actcd.selector" . | nindent 6 }}
