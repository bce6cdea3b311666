#!/bin/sh
# Installs Kubernetes' API server and controllers from conda-forge, for tests/integration/executors/test_kubernetes.py.
# They are large and slow to start, so setup-system.sh leaves them out, and the tests then use a stand-in.
set -eu
cd "$(dirname "$0")/../../.."
mkdir -p .cache/system/bin
cache=$(readlink -f .cache/system)
micromamba create -q -y -p "$cache/kubernetes" --override-channels -c conda-forge 'kubernetes-server=1.34'
for program in kube-apiserver kube-controller-manager; do
    ln -sfn "$cache/kubernetes/bin/$program" "$cache/bin/$program"
done
