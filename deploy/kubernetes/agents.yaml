# Generated from deploy/helm by .ci/manifests.py.
# An agent on every machine, named after it. Jobs run inside the pod, with the programs of its image.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: dkron-agent
  labels:
    app.kubernetes.io/name: dkron
    app.kubernetes.io/component: agent
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: dkron, app.kubernetes.io/component: agent}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: dkron
        app.kubernetes.io/component: agent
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
      initContainers:
        # A new volume belongs to root.
        - name: own-data
          image: dkronpy
          resources:
            requests:
              cpu: 100m
              memory: 128Mi
          command: [install, --directory, --owner=8946, --group=8946, --mode=0700, /var/lib/dkron]
          securityContext:
            runAsNonRoot: false
            runAsUser: 0
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL], add: [CHOWN, FOWNER]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dkron}
      containers:
        - name: dkron
          image: dkronpy
          resources:
            requests:
              cpu: 100m
              memory: 128Mi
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
          env:
            - name: DKRON_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: DKRON_BIND_ADDR, value: "0.0.0.0"}
            - {name: DKRON_ADVERTISE_ADDR, value: "$(POD_IP)"}
            - {name: DKRON_RETRY_JOIN, value: dkron-servers}
            - name: DKRON_ENCRYPT
              valueFrom: {secretKeyRef: {name: "dkron", key: encrypt}}
            - {name: "DKRON_LOG_FORMAT", value: "json"}
            - {name: "DKRON_RETRY_INTERVAL", value: "5s"}
            - {name: "DKRON_TAG", value: "role=worker"}
          ports:
            - {name: gossip-tcp, containerPort: 8946, protocol: TCP}
            - {name: gossip-udp, containerPort: 8946, protocol: UDP}
            - {name: rpc, containerPort: 6868}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dkron}
      volumes:
        # Outlives the pod, so the next one can report what ran.
        - name: data
          hostPath: {path: /var/lib/dkron-agent, type: DirectoryOrCreate}
