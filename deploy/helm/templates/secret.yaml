{{- /*
A hook is no part of the release. So no upgrade or rollback undoes a new key or a revoked token, and the Secret outlives
`helm uninstall`, like the volumes that need its key.
*/}}
{{- $name := include "dkron.name" . }}
{{- if not (or .Values.existingSecret (lookup "v1" "Secret" .Release.Namespace $name)) }}
{{- $claim := printf "data-%s-server-0" $name }}
{{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim }}
{{- fail (printf "The claim %s holds a cluster, but the Secret %s with its key is missing. Restore that Secret, or name yours in existingSecret. To start empty, uninstall and delete the claims." $claim $name) }}
{{- end -}}
# `helm template` makes a new key each time. If you apply its output, set existingSecret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "dkron.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
type: Opaque
stringData:
  encrypt: {{ randBytes 32 | quote }}
  tokens: |
    write {{ randAlphaNum 40 }} operator
    read {{ randAlphaNum 40 }} prometheus
{{- end }}
