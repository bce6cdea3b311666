{{- if .Values.agents.enabled }}
{{- $name := include "dkron.name" . }}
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
      volumes:
        # Outlives the pod, so the next one can report what ran.
        - name: data
          hostPath: {path: {{ include "dkron.agentDirectory" . }}, type: DirectoryOrCreate}
        {{- include "dkron.volumes" $pod | indent 8 }}
{{- end }}
