#!/bin/sh
# Helm, from conda-forge: Debian doesn't have it.
set -eu
. tests/setup/lib
lowest=3.14

bring() {
    command -v micromamba || {
        say "install Helm, or micromamba, which downloads it from conda-forge"
        return 1
    }
    micromamba create --quiet --yes --root-prefix "$root/mamba" --prefix "$root/helm" \
        --override-channels --channel conda-forge kubernetes-helm=4
    rm -r "$root/mamba"
    starter helm "exec $root/helm/bin/helm"
}

works() {
    helm version --short
}

provide helm
