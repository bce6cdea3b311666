#!/bin/sh
# Docker's engine, a registry, and the busybox of which the tests make images, as Debian has them. The client is left
# out of bin/: whoever finds a `docker` takes an engine for granted.
set -eu
. tests/setup/lib
packages='docker.io docker-registry busybox-static'

bring() {
    unpack
    cache_libraries
    echo '{}' >"$root/daemon.json" # the settings of an installed engine may contradict the tests' options
    starter dockerd "PATH=$root/usr/sbin:$root/usr/bin:\$PATH LD_LIBRARY_PATH=$(libraries) \
exec $root/usr/sbin/dockerd --config-file=$root/daemon.json"
    starters docker-registry
    ln -sfn "$(unpacked busybox)" "$cache/busybox"
}

works() {
    dockerd --version
    docker-registry --version
    "$cache/busybox" true
    for helper in containerd runc; do
        LD_LIBRARY_PATH=$(libraries) "$(unpacked $helper)" --version
    done
}

[ "$(id -u)" -eq 0 ] || exit 0
provide dockerd docker-registry busybox
