{{- $name := printf "%s-cronjobs" (include "dkron.name" .) }}
{{- range .Values.rbac.cronJobNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ quote . }}
  labels: {{- include "dkron.labels" $ | nindent 4 }}
rules:
  # To compare.
  - apiGroups: [batch]
    resources: [cronjobs, jobs]
    verbs: [list]
  # To compare exit codes and outputs, too.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  # To cut jobs over and give them back.
  - apiGroups: [batch]
    resources: [cronjobs, cronjobs/status]
    verbs: [patch]
---
{{ include "dkron.roleBinding" (dict "root" $ "name" $name "namespace" .) }}
{{- end }}
