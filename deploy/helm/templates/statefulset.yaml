{{- $name := include "dkron.name" . }}
{{- $pod := dict "root" . "node" .Values.servers "account" .Values.servers.serviceAccountName }}
{{- $embedded := eq .Values.store.backend "embedded" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-server
  labels:
    {{- include "dkron.labels" . | nindent 4 }}
    app.kubernetes.io/component: server
spec:
  serviceName: {{ $name }}-servers
  replicas: {{ .Values.servers.replicas }}
  # Start all at once: no server is ready without a majority.
  podManagementPolicy: Parallel
  # Replace one at a time. A server is only ready once it votes again, so the store keeps its majority.
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {{ include "dkron.serverSelector" . }}
  template:
    metadata:
      labels:
        {{- include "dkron.labels" . | nindent 8 }}
        app.kubernetes.io/component: server
        job: dkron # Prometheus copies it to the metrics, where deploy/prometheus/alerts.yml expects it
      {{- $scrape := .Values.metrics.enabled | ternary (dict "prometheus.io/scrape" "true" "prometheus.io/port" "8947") dict }}
      {{- with merge dict .Values.servers.podAnnotations $scrape }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "dkron.pod" $pod | nindent 6 }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ include "dkron.serverSelector" . }}
      initContainers:
        {{- include "dkron.ownData" $pod | nindent 8 }}
        {{- if $embedded }}
        # Keeps a cluster that had an outside store from starting empty. The other servers wait for the first.
        - name: check-volume
          {{- include "dkron.container" $pod | nindent 10 }}
          command: [sh, -c, "case $POD_NAME in *-0) check-volume /var/lib/dkron ;; esac"]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dkron}
        {{- end }}
      containers:
        - name: dkron
          {{- include "dkron.nodeContainer" $pod | nindent 10 }}
          # No probe fails when a running server loses the store: it still answers reads, and a restart would only end runs.
          readinessProbe:
            # With DKRON_HTTP_CERT_FILE, it needs `scheme: HTTPS`. With DKRON_HTTP_CLIENT_CA_FILE, it can only ask /hello on rpc.
            {{- if .Values.servers.env.DKRON_HTTP_CLIENT_CA_FILE }}
            httpGet: {path: /hello, port: rpc}
            initialDelaySeconds: 60 # /hello answers before the server votes
            {{- else }}
            httpGet: {path: /readiness, port: http{{ if .Values.tls.httpSecret }}, scheme: HTTPS{{ end }}}
            {{- end }}
            periodSeconds: 5
            timeoutSeconds: 3
          envFrom:
            - configMapRef: {name: {{ $name }}-server-count}
          env:
            - name: DKRON_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: DKRON_SERVER, value: "true"}
            {{- if not $embedded }}
            - {name: DKRON_BACKEND, value: {{ .Values.store.backend }}}
            - {name: DKRON_BACKEND_MACHINE, value: {{ join "," .Values.store.machines | quote }}}
            {{- end }}
            - {name: DKRON_HTTP_ADDR, value: "0.0.0.0:8080"}
            - {name: DKRON_HTTP_TOKEN_FILE, value: /etc/dkron-tokens/tokens}
            {{- if .Values.tls.httpSecret }}
            - {name: DKRON_HTTP_CERT_FILE, value: /etc/dkron-http-tls/tls.crt}
            - {name: DKRON_HTTP_KEY_FILE, value: /etc/dkron-http-tls/tls.key}
            {{- end }}
            {{- if .Values.metrics.enabled }}
            # Annotations can't carry a token, so every pod may read the metrics on this port. No Service leads to it.
            - {name: DKRON_METRICS_ADDR, value: "0.0.0.0:8947"}
            # The alerts about single jobs need "true", which shows their names. See docs/guides/kubernetes.md.
            - {name: DKRON_METRICS_ADDR_JOBS, value: {{ quote .Values.metrics.jobs }}}
            {{- end }}
            {{- include "dkron.env" $pod | nindent 12 }}
          ports:
            - {name: http, containerPort: 8080}
            {{- if .Values.metrics.enabled }}
            - {name: metrics, containerPort: 8947}
            {{- end }}
            {{- include "dkron.ports" $pod | nindent 12 }}
            - {name: etcd, containerPort: 7868}
          volumeMounts:
            {{- include "dkron.volumeMounts" $pod | nindent 12 }}
            - {name: tokens, mountPath: /etc/dkron-tokens, readOnly: true}
            {{- if .Values.tls.httpSecret }}
            - {name: http-tls, mountPath: /etc/dkron-http-tls, readOnly: true}
            {{- end }}
      volumes:
        - name: tokens
          secret:
            secretName: {{ include "dkron.secret" . | quote }}
            defaultMode: 0440
            items: [{key: tokens, path: tokens}]
        {{- with .Values.tls.httpSecret }}
        - name: http-tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- include "dkron.volumes" $pod | indent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.servers.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          # For etcd's file (up to etcd-quota, 4 GB), 12 snapshots and the whole history.
          requests: {storage: {{ .Values.servers.persistence.size }}}
