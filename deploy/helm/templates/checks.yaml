{{- /* What values.schema.json can't check, or can't explain. */}}
{{- $name := include "dkron.name" . }}
{{- $embedded := eq .Values.store.backend "embedded" }}

{{- if not .Values.image.repository }}
{{- fail "Set image.repository to where you have pushed the image of deploy/docker/Dockerfile." }}
{{- end }}

{{- /* A StatefulSet with a longer name is accepted, but gets no pods. */}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,44}$" $name) }}
{{- fail (printf "Choose another name for the release: %s must begin with a letter, and have no dot and at most 45 characters." $name) }}
{{- end }}

{{- if ne $embedded (empty .Values.store.machines) }}
{{- fail "Set both store.backend and store.machines for a store that you run, or neither." }}
{{- end }}

{{- if and (or .Values.rbac.jobNamespaces .Values.rbac.cronJobNamespaces) (not .Values.agents.enabled) }}
{{- fail "rbac gives rights to the agents, so it needs agents.enabled." }}
{{- end }}

{{- $values := dict
  "ENCRYPT|HTTP_TOKEN_FILE" "existingSecret"
  "BACKEND|BACKEND_MACHINE" "store"
  "SERVER|BOOTSTRAP_EXPECT" "servers.replicas"
  "HTTP_(CERT|KEY)_FILE" "tls.httpSecret"
  "RPC_(CERT|KEY|CA)_FILE" "tls.rpcSecret"
  "METRICS_ADDR(_JOBS)?" "metrics"
  "NODE_NAME|DATA_DIR|RETRY_JOIN|JOIN_TOKEN|RPC_PORT|(BIND|ADVERTISE|HTTP)_ADDR" "its pods and Services"
}}
{{- range $kind := list "servers" "agents" }}
{{- range $variable, $_ := (get $.Values $kind).env }}
{{- range $pattern, $value := $values }}
{{- if regexMatch (printf "^DKRON_(%s)$" $pattern) $variable }}
{{- fail (printf "Remove %s.env.%s: the chart derives that setting from %s." $kind $variable $value) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- $claim := printf "data-%s-server-%d" $name (add1 .Values.servers.replicas) }}
{{- if and $embedded (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim) }}
{{- fail (printf "The claim %s exists, so the store could lose its quorum. Lower servers.replicas by one at a time, and each time run `dkron cluster remove POD` and delete that pod's claim." $claim) }}
{{- end }}

{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-server" $name) }}
{{- $backend := "embedded" }}
{{- range (first .spec.template.spec.containers).env }}
{{- if eq .name "DKRON_BACKEND" }}{{ $backend = .value }}{{ end }}
{{- end }}
{{- if ne $backend $.Values.store.backend }}
{{- fail (printf "These servers use store.backend=%s, and would start without their jobs. Keep that value, or make a backup, uninstall, and restore it into the new store." $backend) }}
{{- end }}
{{- end }}
