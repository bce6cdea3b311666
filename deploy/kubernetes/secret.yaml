# Fill in both values, or no node starts. If you create the Secret in another way, remove this file from kustomization.yaml.
apiVersion: v1
kind: Secret
metadata:
  name: dkron
type: Opaque
stringData:
  # The output of dkron keygen. Nodes use it to authenticate each other and to encrypt their traffic.
  encrypt: ""
  # The API's tokens, one per line: read|write TOKEN [NAME]. Create them with dkron keygen, too.
  tokens: ""
