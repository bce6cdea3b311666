#!/bin/sh
# Podman, as Debian has it. Its starter is not called `podman`: whoever finds that takes an engine for granted.
set -eu
. tests/setup/lib
packages='podman crun'

bring() {
    unpack
    cache_libraries
    cat >"$root/containers.conf" <<END
[engine]
cgroup_manager = "cgroupfs"
conmon_path = ["$root/usr/bin/conmon"]
events_logger = "file"
lock_type = "file"
runtime = "crun"
[engine.runtimes]
crun = ["$root/usr/bin/crun"]
END
    mkdir -p "$root/.config"
    cp -r "$root/etc/containers" "$root/.config"
    starter podman-engine "HOME=$root CONTAINERS_CONF=$root/containers.conf exec $root/usr/bin/podman"
}

works() {
    for program in podman conmon crun; do
        LD_LIBRARY_PATH=$(libraries) "$root/usr/bin/$program" --version
    done
}

[ "$(id -u)" -eq 0 ] || exit 0
provide podman-engine
