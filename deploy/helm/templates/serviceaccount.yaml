{{- if and (include "dkron.agentAccount" .) (not .Values.agents.serviceAccountName) -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "dkron.agentAccount" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "dkron.labels" . | nindent 4 }}
{{- end }}
