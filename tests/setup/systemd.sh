#!/bin/sh
# systemd, as Debian has it. Tests start it in namespaces of its own, where this copy lies over /usr.
set -eu
. tests/setup/lib
packages=systemd

bring() {
    unpack
    for folder in bin lib; do
        [ ! -d "$root/$folder" ] || cp -a --update "$root/$folder" "$root/usr"
    done
    starter systemd "LD_LIBRARY_PATH=$(libraries) exec $root/usr/lib/systemd/systemd"
}

provide systemd
