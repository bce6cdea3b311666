#!/bin/sh
# axe-core, which judges the accessibility of the dashboard.
set -eu
. tests/setup/lib
after=node

bring() {
    version=4.14.1
    hash=e6b0ce02b84d892e2e33e403485e7f3d6c29e2be6df65daf44d89ba564139745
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
