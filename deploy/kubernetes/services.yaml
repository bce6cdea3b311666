# Generated from deploy/helm by .ci/manifests.py.
# The API. Any server answers reads and writes.
apiVersion: v1
kind: Service
metadata:
  name: dkron
  labels:
    app.kubernetes.io/name: dkron
spec:
  selector: {app.kubernetes.io/name: dkron, app.kubernetes.io/component: server}
  ports:
    - {name: http, port: 8080, targetPort: http}
---
# Addresses at which nodes join. They include servers that are not ready, because those wait for each other.
apiVersion: v1
kind: Service
metadata:
  name: dkron-servers
  labels:
    app.kubernetes.io/name: dkron
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: dkron, app.kubernetes.io/component: server}
  ports:
    - {name: gossip-tcp, port: 8946, protocol: TCP, targetPort: gossip-tcp}
    - {name: gossip-udp, port: 8946, protocol: UDP, targetPort: gossip-udp}
    - {name: rpc, port: 6868, targetPort: rpc}
