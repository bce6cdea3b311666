{{- if .Values.agents.enabled }}
{{- $name := include "dkron.name" . }}
{{- $gossips := or .Values.agents.gossip (hasKey .Values.servers.env "DKRON_HTTP_CLIENT_CA_FILE") }}
{{- $pod := dict "root" . "node" .Values.agents "account" (include "dkron.agentAccount" .) -}}
# An agent on every machine, named after it. Jobs run inside the pod, with the programs of its image.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}-agent
  labels:
    {{- include "dkron.labels" . | nindent 4 }}
    app.kubernetes.io/component: agent
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}, app.kubernetes.io/component: agent}
  template:
    metadata:
      labels:
        {{- include "dkron.labels" . | nindent 8 }}
        app.kubernetes.io/component: agent
      {{- with .Values.agents.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "dkron.pod" $pod | nindent 6 }}
      initContainers:
        {{- include "dkron.ownData" $pod | nindent 8 }}
      {{- if not $gossips }}
        # Only this container sees the API's token. It leaves a join token for this machine's name in the volume.
        - name: join-token
          {{- include "dkron.unprivilegedContainer" $pod | nindent 10 }}
          command: [fetch-join-token, "$(NODE_NAME)"]
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - {name: AGENT_URL, value: "http://{{ $name }}-servers:6868"}
            - {name: API_URL, value: "http{{ if .Values.tls.httpSecret }}s{{ end }}://{{ $name }}-servers:8080"}
            - name: API_TOKENS
              valueFrom: {secretKeyRef: {name: {{ include "dkron.secret" . | quote }}, key: tokens}}
            {{- with .Values.tls.httpSecret }}
            - name: API_CERTIFICATE
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: tls.crt}}
            {{- end }}
            {{- include "dkron.variables" (pick .Values.agents.env "DKRON_TAG" "DKRON_REGION" "DKRON_DATACENTER") | indent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dkron}
      containers:
        - name: dkron
          {{- include "dkron.unprivilegedContainer" $pod | nindent 10 }}
          args: [agent]
          # The agent only dials out, so it has no port.
          readinessProbe:
            exec: {command: [dkron, status, --local]}
            periodSeconds: 15
            timeoutSeconds: 10
          env:
            - name: DKRON_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            {{- include "dkron.variables" (omit .Values.agents.env "DKRON_RPC_TLS_OPTIONAL") | indent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dkron}
            {{- with .Values.agents.volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- else }}
      containers:
        - name: dkron
          {{- include "dkron.nodeContainer" $pod | nindent 10 }}
          env:
            - name: DKRON_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            {{- include "dkron.env" $pod | nindent 12 }}
          ports:
            {{- include "dkron.ports" $pod | nindent 12 }}
          volumeMounts:
            {{- include "dkron.volumeMounts" $pod | nindent 12 }}
      {{- end }}
      volumes:
        # Outlives the pod, so the next one can report what ran.
        - name: data
          hostPath: {path: {{ include "dkron.agentDirectory" . }}, type: DirectoryOrCreate}
        {{- include "dkron.volumes" $pod | indent 8 }}
{{- end }}
