#!/bin/sh
# Installs Kubernetes' API server, its controllers and kubectl from conda-forge. They are large and slow to start, so
# setup-system.sh leaves them out. The executor's tests then use a stand-in, and test_helm.py is skipped.
set -eu
cd "$(dirname "$0")/../../.."
mkdir -p .cache/system/bin
cache=$(readlink -f .cache/system)
micromamba create -q -y -p "$cache/kubernetes" --override-channels -c conda-forge kubernetes-server=1.34 kubernetes-client=1.34
for program in kube-apiserver kube-controller-manager kubectl; do
    ln -sfn "$cache/kubernetes/bin/$program" "$cache/bin/$program"
done
