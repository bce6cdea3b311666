# Set the Secret and the image first, then: kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: dkron
resources:
  - namespace.yaml
  - secret.yaml
  - services.yaml
  - servers.yaml
  - agents.yaml
# For a store outside the servers:
# patches:
#   - path: outside-etcd.yaml
images:
  - name: dkronpy
    newName: registry.example.com/dkronpy
    newTag: "0.7.0" # the release
