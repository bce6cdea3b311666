# docs/guides/kubernetes.md has examples.

image:
  # Required: where you have pushed the image of deploy/docker/Dockerfile.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: ""
imagePullSecrets: []

# A Secret with the keys `encrypt` and `tokens`. Without it, the chart creates one at the first installation.
# Set it for `helm template` and Argo CD: they can't see the cluster, and would make a new key each time.
existingSecret: ""

store:
  # embedded, which the servers keep themselves, or an external store: etcd, consul, zookeeper, redis or dynamodb.
  backend: embedded
  # The addresses of an external store, such as etcd:2379.
  machines: []

tls:
  # A Secret with tls.crt and tls.key, for HTTPS on the API.
  httpSecret: ""
  # A Secret with tls.crt, tls.key and ca.crt, for TLS between nodes.
  rpcSecret: ""

# The Service of the API and the dashboard.
service:
  type: ClusterIP
  annotations: {}

metrics:
  # Serve metrics on port 8947 without a token, and annotate the pods for Prometheus.
  enabled: true
  # Include per-job metrics, which show the job names to every pod.
  jobs: false

# What agents may do in Kubernetes. The namespaces must exist.
rbac:
  # Where they may run Jobs, for the executor `kubernetes`.
  jobNamespaces: []
  # Where they may watch and switch CronJobs, while these move to dkronpy.
  cronJobNamespaces: []

servers:
  # Three servers tolerate one failure.
  replicas: 3
  # For etcd's file (up to 4 GB), 12 snapshots and the whole history. Kubernetes rejects later changes of both values.
  persistence:
    size: 10Gi
    storageClass: ""
  # Your own service account, for example with a cloud's role.
  serviceAccountName: ""
  # Settings and other variables. A value can also be {secretKeyRef: {name: NAME, key: KEY}}.
  env:
    DKRON_LOG_FORMAT: json
    DKRON_RETRY_INTERVAL: 5s
  resources:
    requests: {cpu: 250m, memory: 512Mi}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  volumes: []
  volumeMounts: []

# One agent runs on each machine. Without agents, the servers run all jobs.
agents:
  enabled: true
  # Agents only dial out, each with a key of its own. With true, they get the cluster's key and gossip instead. They also
  # do that if the API wants certificates from its callers, because they then can't fetch a join token.
  gossip: false
  # Your own service account. Without it, the chart creates one if `rbac` names a namespace.
  serviceAccountName: ""
  env:
    # A pod can't tell a restart from the end of its machine. Without this, runs wait for machines that are gone.
    DKRON_LEAVE_ON_STOP: "true"
    DKRON_LOG_FORMAT: json
    DKRON_TAG: role=worker
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  volumes: []
  volumeMounts: []
