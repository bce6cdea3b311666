{{/*
The prefix of all names. It is also the label app.kubernetes.io/name, by which selectors tell releases apart. They can't
use app.kubernetes.io/instance, because selectors never change and those of deploy/kubernetes don't have it.
*/}}
{{- define "dkron.name" -}}
{{ .Release.Name }}{{ if not (contains "dkron" .Release.Name) }}-dkron{{ end }}
{{- end }}

{{- define "dkron.labels" -}}
app.kubernetes.io/name: {{ include "dkron.name" . }}
app.kubernetes.io/instance: {{ quote .Release.Name }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "dkron.serverSelector" -}}
{app.kubernetes.io/name: {{ include "dkron.name" . }}, app.kubernetes.io/component: server}
{{- end }}

{{- define "dkron.secret" -}}
{{ .Values.existingSecret | default (include "dkron.name" .) }}
{{- end }}

{{/* The agents' service account, or nothing if they need none. */}}
{{- define "dkron.agentAccount" -}}
{{- if .Values.agents.serviceAccountName -}}
{{ .Values.agents.serviceAccountName }}
{{- else if or .Values.rbac.jobNamespaces .Values.rbac.cronJobNamespaces -}}
{{ include "dkron.name" . }}-agent
{{- end }}
{{- end }}

{{/* The agents' directory on each machine. Each release has its own; dkron/dkron has that of deploy/kubernetes. */}}
{{- define "dkron.agentDirectory" -}}
{{- $id := printf "%s.%s" .Release.Namespace (include "dkron.name" .) -}}
/var/lib/dkron-agent{{ if ne $id "dkron.dkron" }}.{{ $id }}{{ end }}
{{- end }}

{{- define "dkron.image" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- end }}

{{/* ---- What servers and agents share. These take `root`, and as `node` the values of the servers or the agents. */}}

{{/* Fields of the pod. It also takes `account`. */}}
{{- define "dkron.pod" -}}
{{- with .account -}}
serviceAccountName: {{ quote . }}
{{ end -}}
automountServiceAccountToken: {{ not (empty .account) }}
enableServiceLinks: false
terminationGracePeriodSeconds: 30
securityContext:
  runAsNonRoot: true
  runAsUser: 8946
  runAsGroup: 8946
  fsGroup: 8946
  seccompProfile: {type: RuntimeDefault}
{{- with .root.Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .node.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .node.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Fields of a container. A namespace with a quota wants the resources of init containers, too. */}}
{{- define "dkron.container" -}}
{{ include "dkron.image" .root }}
resources: {{- toYaml .node.resources | nindent 2 }}
{{- end }}

{{- define "dkron.ownData" -}}
# A new volume belongs to root.
- name: own-data
  {{- include "dkron.container" . | nindent 2 }}
  command: [install, --directory, --owner=8946, --group=8946, --mode=0700, /var/lib/dkron]
  securityContext:
    runAsNonRoot: false
    runAsUser: 0
    allowPrivilegeEscalation: false
    capabilities: {drop: [ALL], add: [CHOWN, FOWNER]}
  volumeMounts:
    - {name: data, mountPath: /var/lib/dkron}
{{- end }}

{{- define "dkron.unprivilegedContainer" -}}
{{ include "dkron.container" . }}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "dkron.nodeContainer" -}}
{{ include "dkron.container" . }}
args: [agent]
securityContext:
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
# Every node answers /hello on its RPC port.
startupProbe:
  httpGet: {path: /hello, port: rpc}
  periodSeconds: 2
  failureThreshold: 60
livenessProbe:
  httpGet: {path: /hello, port: rpc}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
{{- end }}

{{- define "dkron.env" -}}
- name: POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
- {name: DKRON_BIND_ADDR, value: "0.0.0.0"}
- {name: DKRON_ADVERTISE_ADDR, value: "$(POD_IP)"}
- {name: DKRON_RETRY_JOIN, value: {{ include "dkron.name" .root }}-servers}
- name: DKRON_ENCRYPT
  valueFrom: {secretKeyRef: {name: {{ include "dkron.secret" .root | quote }}, key: encrypt}}
{{- if .root.Values.tls.rpcSecret }}
- {name: DKRON_RPC_CERT_FILE, value: /etc/dkron-rpc-tls/tls.crt}
- {name: DKRON_RPC_KEY_FILE, value: /etc/dkron-rpc-tls/tls.key}
- {name: DKRON_RPC_CA_FILE, value: /etc/dkron-rpc-tls/ca.crt}
{{- end }}
{{- include "dkron.variables" .node.env }}
{{- end }}

{{/* The items of a list of variables, each on a new line. It takes a dictionary. */}}
{{- define "dkron.variables" -}}
{{- range $name, $value := . }}
{{- if kindIs "map" $value }}
- {name: {{ quote $name }}, valueFrom: {{ toJson $value }}}
{{- else }}
{{- /* Without toJson, 1000000 would become 1e+06. */}}
- {name: {{ quote $name }}, value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}}
{{- end }}
{{- end }}
{{- end }}

{{- define "dkron.ports" -}}
- {name: gossip-tcp, containerPort: 8946, protocol: TCP}
- {name: gossip-udp, containerPort: 8946, protocol: UDP}
- {name: rpc, containerPort: 6868}
{{- end }}

{{- define "dkron.volumeMounts" -}}
- {name: data, mountPath: /var/lib/dkron}
{{- if .root.Values.tls.rpcSecret }}
- {name: rpc-tls, mountPath: /etc/dkron-rpc-tls, readOnly: true}
{{- end }}
{{- with .node.volumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "dkron.volumes" -}}
{{- with .root.Values.tls.rpcSecret }}
- name: rpc-tls
  secret: {secretName: {{ quote . }}, defaultMode: 0440}
{{- end }}
{{- with .node.volumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* ---- Gives the agents a role. It takes `root`, and the role's `name` and `namespace`. */}}
{{- define "dkron.roleBinding" -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .name }}
  namespace: {{ quote .namespace }}
  labels: {{- include "dkron.labels" .root | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ .name }}
subjects:
  - kind: ServiceAccount
    name: {{ include "dkron.agentAccount" .root | quote }}
    namespace: {{ quote .root.Release.Namespace }}
{{- end }}
