# Keep the store's majority while machines are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "dkron.name" . }}-server
  labels: {{- include "dkron.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "dkron.serverSelector" . }}
