# Generated from deploy/helm by .ci/manifests.py.
# Lets agents run Jobs (docs/reference/executors.md). They get their own namespace, because whoever may create pods in a
# namespace can also read its Secrets. Apply this file, and then set in agents.yaml:
#   serviceAccountName: dkron-agent
#   automountServiceAccountToken: true
apiVersion: v1
kind: Namespace
metadata:
  name: dkron-jobs
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: dkron-agent
  namespace: "dkron"
  labels:
    app.kubernetes.io/name: dkron
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dkron-jobs
  namespace: "dkron-jobs"
  labels:
    app.kubernetes.io/name: dkron
rules:
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [create, get, list, patch, delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, delete]
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dkron-jobs
  namespace: "dkron-jobs"
  labels:
    app.kubernetes.io/name: dkron
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dkron-jobs
subjects:
  - kind: ServiceAccount
    name: "dkron-agent"
    namespace: "dkron"
