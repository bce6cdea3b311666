#!/bin/sh
# conda-forge's build of the newest supported Python, with the locked dependencies but without dkronpy. It is built for an
# old C library, so it lacks functions that Debian's Python has.
set -eu
. tests/setup/lib
. tests/setup/lib-conda
locks="requirements-build.txt requirements.txt requirements-dev.txt"
version=$(sed -n 's/.*"Programming Language :: Python :: \(3\.[0-9]*\)".*/\1/p' pyproject.toml | tail -n 1)
# shellcheck disable=SC2086 # a list of names
key="$key $version $(cat $locks | cksum)"

bring() {
    install_from_conda_forge "python=$version" pip
    for lock in $locks; do
        "$root/conda/bin/python" -I -m pip install --quiet --root-user-action ignore \
            --require-hashes --no-deps --no-build-isolation -r "$lock"
    done
    chmod -R a+rX "$root" # the tests run it as another user
    starter conda-python "exec $root/conda/bin/python"
}

works() {
    conda-python -I -c 'import sys, aiohttp, pytest, uvloop; print(sys.version)'
}

provide conda-python
