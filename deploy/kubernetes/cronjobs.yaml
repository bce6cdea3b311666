# Generated from deploy/helm by .ci/manifests.py.
# Lets agents watch and switch the CronJobs of a namespace during a move (docs/guides/from-kubernetes.md). Apply it in
# each such namespace, and delete it afterwards: whoever may patch a CronJob can run any pod there.
#   kubectl apply --namespace NAME -f cronjobs.yaml
# The agents need the service account from jobs.yaml.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: dkron-cronjobs
  labels:
    app.kubernetes.io/name: dkron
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
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: dkron-cronjobs
  labels:
    app.kubernetes.io/name: dkron
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: dkron-cronjobs
subjects:
  - kind: ServiceAccount
    name: "dkron-agent"
    namespace: "dkron"
