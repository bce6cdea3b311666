# The API. Any server answers reads and writes.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dkron.name" . }}
  labels: {{- include "dkron.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if ne .Values.service.type "ClusterIP" }}
  type: {{ .Values.service.type }}
  {{- end }}
  selector: {{ include "dkron.serverSelector" . }}
  ports:
    - {name: http, port: 8080, targetPort: http}
---
# Addresses at which nodes join. They include servers that are not ready, because those wait for each other.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dkron.name" . }}-servers
  labels: {{- include "dkron.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "dkron.serverSelector" . }}
  ports:
    - {name: gossip-tcp, port: 8946, protocol: TCP, targetPort: gossip-tcp}
    - {name: gossip-udp, port: 8946, protocol: UDP, targetPort: gossip-udp}
    - {name: rpc, port: 6868, targetPort: rpc}
