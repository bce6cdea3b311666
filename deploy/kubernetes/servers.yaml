# Generated from deploy/helm by .ci/manifests.py.
# The servers keep the store themselves. If yours have used an external etcd so far, first read
# docs/guides/move-from-external-etcd.md.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dkron-server
  labels:
    app.kubernetes.io/name: dkron
    app.kubernetes.io/component: server
spec:
  serviceName: dkron-servers
  replicas: 3
  # Start all at once: no server is ready without a majority.
  podManagementPolicy: Parallel
  # Replace one at a time. A server is only ready once it votes again, so the store keeps its majority.
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {app.kubernetes.io/name: dkron, app.kubernetes.io/component: server}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dkron
        app.kubernetes.io/component: server
        job: dkron # Prometheus copies it to the metrics, where deploy/prometheus/alerts.yml expects it
      annotations:
        prometheus.io/port: "8947"
        prometheus.io/scrape: "true"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 8946
        runAsGroup: 8946
        fsGroup: 8946
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: dkron, app.kubernetes.io/component: server}
      initContainers:
        # A new volume belongs to root.
        - name: own-data
          image: dkronpy
          resources:
            requests:
              cpu: 250m
              memory: 512Mi
          command: [install, --directory, --owner=8946, --group=8946, --mode=0700, /var/lib/dkron]
          securityContext:
            runAsNonRoot: false
            runAsUser: 0
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL], add: [CHOWN, FOWNER]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dkron}
        # Keeps a cluster that had an outside store from starting empty. The other servers wait for the first.
        - name: check-volume
          image: dkronpy
          resources:
            requests:
              cpu: 250m
              memory: 512Mi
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
      containers:
        - name: dkron
          image: dkronpy
          resources:
            requests:
              cpu: 250m
              memory: 512Mi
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
          # No probe fails when a running server loses the store: it still answers reads, and a restart would only end runs.
          readinessProbe:
            # With DKRON_HTTP_CERT_FILE, it needs `scheme: HTTPS`. With DKRON_HTTP_CLIENT_CA_FILE, it can only ask /hello on rpc.
            httpGet: {path: /readiness, port: http}
            periodSeconds: 5
            timeoutSeconds: 3
          envFrom:
            - configMapRef: {name: dkron-server-count}
          env:
            - name: DKRON_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: DKRON_SERVER, value: "true"}
            - {name: DKRON_HTTP_ADDR, value: "0.0.0.0:8080"}
            - {name: DKRON_HTTP_TOKEN_FILE, value: /etc/dkron-tokens/tokens}
            # Annotations can't carry a token, so every pod may read the metrics on this port. No Service leads to it.
            - {name: DKRON_METRICS_ADDR, value: "0.0.0.0:8947"}
            # The alerts about single jobs need "true", which shows their names. See docs/guides/kubernetes.md.
            - {name: DKRON_METRICS_ADDR_JOBS, value: "false"}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: DKRON_BIND_ADDR, value: "0.0.0.0"}
            - {name: DKRON_ADVERTISE_ADDR, value: "$(POD_IP)"}
            - {name: DKRON_RETRY_JOIN, value: dkron-servers}
            - name: DKRON_ENCRYPT
              valueFrom: {secretKeyRef: {name: "dkron", key: encrypt}}
            - {name: "DKRON_LOG_FORMAT", value: "json"}
            - {name: "DKRON_RETRY_INTERVAL", value: "5s"}
          ports:
            - {name: http, containerPort: 8080}
            - {name: metrics, containerPort: 8947}
            - {name: gossip-tcp, containerPort: 8946, protocol: TCP}
            - {name: gossip-udp, containerPort: 8946, protocol: UDP}
            - {name: rpc, containerPort: 6868}
            - {name: etcd, containerPort: 7868}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dkron}
            - {name: tokens, mountPath: /etc/dkron-tokens, readOnly: true}
      volumes:
        - name: tokens
          secret:
            secretName: "dkron"
            defaultMode: 0440
            items: [{key: tokens, path: tokens}]
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          # For etcd's file (up to etcd-quota, 4 GB), 12 snapshots and the whole history.
          requests: {storage: 10Gi}
---
# Keep the store's majority while machines are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dkron-server
  labels:
    app.kubernetes.io/name: dkron
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: dkron, app.kubernetes.io/component: server}
---
# The number of servers: change it along with `replicas`. If it were in the pods' template, a change would restart them
# while one is missing, and the store would lose its majority.
apiVersion: v1
kind: ConfigMap
metadata:
  name: dkron-server-count
  labels:
    app.kubernetes.io/name: dkron
data:
  DKRON_BOOTSTRAP_EXPECT: "3"
