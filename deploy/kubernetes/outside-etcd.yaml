# A patch for servers that keep their store in an etcd that you run. kustomization.yaml turns it on.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dkron-server
spec:
  template:
    spec:
      initContainers:
        - {name: check-volume, $patch: delete}
      containers:
        - name: dkron
          env:
            - {name: DKRON_BACKEND, value: etcd}
            # Your etcd. Separate several machines with commas.
            - {name: DKRON_BACKEND_MACHINE, value: "etcd:2379"}
  # Kubernetes rejects any change of this in a StatefulSet that exists.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 2Gi}
