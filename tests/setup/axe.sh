#!/bin/sh
# axe-core, which judges the accessibility of the dashboard.
set -eu
. tests/setup/lib
after=node

bring() {
    version=4.14.2
    hash=e371a5d1ea99627ab4c1a55c4bcea983e309887f5e86d91472c28a56c84f4d5c
    cd "$root"
    npm pack --loglevel=error "axe-core@$version"
    echo "$hash  axe-core-$version.tgz" | sha256sum --check --quiet
    tar -xzf "axe-core-$version.tgz"
    ln -sfn "$root/package/axe.min.js" "$cache/axe.js"
}

works() {
    node --check "$cache/axe.js"
}

provide axe.js
