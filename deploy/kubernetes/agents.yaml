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
        # Only this container sees the API's token. It leaves a join token for this machine's name in the volume.
        - name: join-token
          image: dkronpy
          resources:
            requests:
              cpu: 100m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          command: [fetch-join-token, "$(NODE_NAME)"]
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - {name: AGENT_URL, value: "http://dkron-servers:6868"}
            - {name: API_URL, value: "http://dkron-servers:8080"}
            - name: API_TOKENS
              valueFrom: {secretKeyRef: {name: "dkron", key: tokens}}
            - {name: "DKRON_TAG", value: "role=worker"}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dkron}
      containers:
        - name: dkron
          image: dkronpy
          resources:
            requests:
              cpu: 100m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          args: [agent]
          # The agent only dials out, so it has no port.
          readinessProbe:
            exec: {command: [dkron, status, --local]}
            periodSeconds: 15
            timeoutSeconds: 10
          env:
            - name: DKRON_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - {name: "DKRON_LEAVE_ON_STOP", value: "true"}
            - {name: "DKRON_LOG_FORMAT", value: "json"}
            - {name: "DKRON_TAG", value: "role=worker"}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dkron}
      volumes:
        # Outlives the pod, so the next one can report what ran.
        - name: data
          hostPath: {path: /var/lib/dkron-agent, type: DirectoryOrCreate}
