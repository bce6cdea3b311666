# Copies a cluster from an external etcd to the volume of the first server, while no server runs. It only reads the etcd.
# Set the image and the etcd's address first. See docs/guides/move-from-external-etcd.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: dkron-move
  namespace: dkron
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 8946
        runAsGroup: 8946
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: move
          image: registry.example.com/dkronpy:RELEASE
          command:
            - sh
            - -ec
            - |
              dkron backup /var/lib/dkron/moved.dkron --backend etcd --backend-machine etcd:2379
              dkron restore /var/lib/dkron/moved.dkron --catch-up
          env:
            - name: DKRON_ENCRYPT
              valueFrom: {secretKeyRef: {name: dkron, key: encrypt}}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/dkron}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-dkron-server-0}
