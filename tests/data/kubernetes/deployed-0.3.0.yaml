# The output of `kubectl kustomize deploy/kubernetes` in 0.3.0.
apiVersion: v1
kind: Namespace
metadata:
  name: dkron
---
apiVersion: v1
kind: Secret
metadata:
  name: dkron
  namespace: dkron
stringData:
  encrypt: ""
  tokens: ""
type: Opaque
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: dkron
  name: dkron
  namespace: dkron
spec:
  ports:
  - name: http
    port: 8080
    targetPort: http
  selector:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: dkron
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: dkron
  name: dkron-servers
  namespace: dkron
spec:
  clusterIP: None
  ports:
  - name: gossip-tcp
    port: 8946
    protocol: TCP
    targetPort: gossip-tcp
  - name: gossip-udp
    port: 8946
    protocol: UDP
    targetPort: gossip-udp
  - name: rpc
    port: 6868
    targetPort: rpc
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: dkron
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/name: dkron
  name: dkron-server
  namespace: dkron
spec:
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: server
      app.kubernetes.io/name: dkron
  serviceName: dkron-servers
  template:
    metadata:
      annotations:
        prometheus.io/port: "8947"
        prometheus.io/scrape: "true"
      labels:
        app.kubernetes.io/component: server
        app.kubernetes.io/name: dkron
        job: dkron
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: server
                  app.kubernetes.io/name: dkron
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - agent
        env:
        - name: DKRON_NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: DKRON_SERVER
          value: "true"
        - name: DKRON_BOOTSTRAP_EXPECT
          value: "3"
        - name: DKRON_BIND_ADDR
          value: 0.0.0.0
        - name: DKRON_ADVERTISE_ADDR
          value: $(POD_IP)
        - name: DKRON_HTTP_ADDR
          value: 0.0.0.0:8080
        - name: DKRON_HTTP_TOKEN_FILE
          value: /etc/dkron-tokens/tokens
        - name: DKRON_METRICS_ADDR
          value: 0.0.0.0:8947
        - name: DKRON_METRICS_ADDR_JOBS
          value: "false"
        - name: DKRON_RETRY_JOIN
          value: dkron-servers
        - name: DKRON_RETRY_INTERVAL
          value: 5s
        - name: DKRON_LOG_FORMAT
          value: json
        - name: DKRON_ENCRYPT
          valueFrom:
            secretKeyRef:
              key: encrypt
              name: dkron
        image: registry.example.com/dkronpy:0.3.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /hello
            port: rpc
          periodSeconds: 10
          timeoutSeconds: 5
        name: dkron
        ports:
        - containerPort: 8080
          name: http
        - containerPort: 8947
          name: metrics
        - containerPort: 8946
          name: gossip-tcp
          protocol: TCP
        - containerPort: 8946
          name: gossip-udp
          protocol: UDP
        - containerPort: 6868
          name: rpc
        - containerPort: 7868
          name: etcd
        readinessProbe:
          httpGet:
            path: /readiness
            port: http
          periodSeconds: 5
          timeoutSeconds: 3
        resources:
          requests:
            cpu: 250m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /hello
            port: rpc
          periodSeconds: 2
        volumeMounts:
        - mountPath: /var/lib/dkron
          name: data
        - mountPath: /etc/dkron-tokens
          name: tokens
          readOnly: true
      enableServiceLinks: false
      initContainers:
      - command:
        - install
        - --directory
        - --owner=8946
        - --group=8946
        - --mode=0700
        - /var/lib/dkron
        image: registry.example.com/dkronpy:0.3.0
        name: own-data
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            add:
            - CHOWN
            - FOWNER
            drop:
            - ALL
          runAsNonRoot: false
          runAsUser: 0
        volumeMounts:
        - mountPath: /var/lib/dkron
          name: data
      - command:
        - sh
        - -c
        - case $POD_NAME in *-0) check-volume /var/lib/dkron ;; esac
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        image: registry.example.com/dkronpy:0.3.0
        name: check-volume
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /var/lib/dkron
          name: data
      securityContext:
        fsGroup: 8946
        runAsGroup: 8946
        runAsNonRoot: true
        runAsUser: 8946
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      volumes:
      - name: tokens
        secret:
          defaultMode: 288
          items:
          - key: tokens
            path: tokens
          secretName: dkron
  updateStrategy:
    type: RollingUpdate
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dkron-server
  namespace: dkron
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: server
      app.kubernetes.io/name: dkron
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  labels:
    app.kubernetes.io/component: agent
    app.kubernetes.io/name: dkron
  name: dkron-agent
  namespace: dkron
spec:
  selector:
    matchLabels:
      app.kubernetes.io/component: agent
      app.kubernetes.io/name: dkron
  template:
    metadata:
      labels:
        app.kubernetes.io/component: agent
        app.kubernetes.io/name: dkron
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - agent
        env:
        - name: DKRON_NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: DKRON_BIND_ADDR
          value: 0.0.0.0
        - name: DKRON_ADVERTISE_ADDR
          value: $(POD_IP)
        - name: DKRON_RETRY_JOIN
          value: dkron-servers
        - name: DKRON_RETRY_INTERVAL
          value: 5s
        - name: DKRON_LOG_FORMAT
          value: json
        - name: DKRON_TAG
          value: role=worker
        - name: DKRON_ENCRYPT
          valueFrom:
            secretKeyRef:
              key: encrypt
              name: dkron
        image: registry.example.com/dkronpy:0.3.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /hello
            port: rpc
          periodSeconds: 10
          timeoutSeconds: 5
        name: dkron
        ports:
        - containerPort: 8946
          name: gossip-tcp
          protocol: TCP
        - containerPort: 8946
          name: gossip-udp
          protocol: UDP
        - containerPort: 6868
          name: rpc
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /hello
            port: rpc
          periodSeconds: 2
        volumeMounts:
        - mountPath: /var/lib/dkron
          name: data
      enableServiceLinks: false
      initContainers:
      - command:
        - install
        - --directory
        - --owner=8946
        - --group=8946
        - --mode=0700
        - /var/lib/dkron
        image: registry.example.com/dkronpy:0.3.0
        name: own-data
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            add:
            - CHOWN
            - FOWNER
            drop:
            - ALL
          runAsNonRoot: false
          runAsUser: 0
        volumeMounts:
        - mountPath: /var/lib/dkron
          name: data
      securityContext:
        runAsGroup: 8946
        runAsNonRoot: true
        runAsUser: 8946
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      volumes:
      - hostPath:
          path: /var/lib/dkron-agent
          type: DirectoryOrCreate
        name: data
