#!/bin/sh
# Docker Compose, curl, and a stand-in for the base of the project's image: the tests' engine reaches no registry and no
# package index. So the stand-in has Debian, Python, the Dockerfile's packages and the locked wheels. Only for --full.
set -eu
. tests/setup/lib
. tests/setup/lib-conda
after=docker
packages=curl
image_packages='base-files base-passwd coreutils dash findutils libstdc++6 mawk passwd tzdata tini etcd-server'
locks="requirements-build.txt requirements.txt requirements-dev.txt"
version=$(sed -n 's/^ARG PYTHON_IMAGE=.*:\([0-9.]*\)-.*/\1/p' deploy/docker/Dockerfile)
# shellcheck disable=SC2086 # a list of names
key="$key $version $(cat $locks | cksum)"

bring() {
    unpack
    starters curl
    # The engine's name server needs iptables in each container. A package's link to it only appears on installation.
    mkdir "$root/helpers"
    ln -s "$cache/docker/usr/sbin/iptables-nft" "$root/helpers/iptables"
    ln -s "$cache"/docker/usr/lib/*/xtables "$root/helpers/xtables"
    install_from_conda_forge docker-compose
    starter docker-compose "exec $root/conda/bin/docker-compose"
    make_base_image "$root/image"
    ln -sfn "$root/base-image.tar" "$cache/base-image.tar"
}

make_base_image() { # FOLDER
    micromamba create --quiet --yes --always-copy --root-prefix "$root/mamba" --prefix "$1/usr/local" \
        --relocate-prefix /usr/local --override-channels --channel conda-forge "python=$version"
    for lock in $locks; do
        "$python" -m pip download --quiet --no-deps --no-build-isolation --dest "$1/usr/local/share/wheels" -r "$lock"
    done
    mkdir -p "$root/archives/partial"
    # shellcheck disable=SC2086 # a list of names
    apt -o Dir::State::status=/dev/null -o "Dir::Cache=$root" install --download-only --no-install-recommends $image_packages
    for file in "$root/archives"/*.deb; do
        dpkg-deb --extract "$file" "$1"
    done
    # What the packages' own scripts would do.
    cp "$1/usr/share/base-passwd/passwd.master" "$1/etc/passwd"
    cp "$1/usr/share/base-passwd/group.master" "$1/etc/group"
    ln -s mawk "$1/usr/bin/awk"
    tar --create --file "$root/base-image.tar" --directory "$1" .
    rm -r "$1" "$root/mamba" "$root/archives"
}

works() {
    docker-compose version
    curl --version
    tar --list --file "$cache/base-image.tar" ./usr/local/bin/python3 ./usr/bin/etcd
}

[ "$(id -u)" -eq 0 ] && [ -n "${DKRONPY_FULL:-}" ] || exit 0
provide docker-compose curl base-image.tar
