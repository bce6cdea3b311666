# The number of servers: change it along with `replicas`. If it were in the pods' template, a change would restart them
# while one is missing, and the store would lose its majority.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "dkron.name" . }}-server-count
  labels: {{- include "dkron.labels" . | nindent 4 }}
data:
  DKRON_BOOTSTRAP_EXPECT: {{ quote .Values.servers.replicas }}
