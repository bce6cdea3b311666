#!/bin/sh
# Installs ESLint and the TypeScript compiler from npm, with the Node.js that they need: Debian's may be too old.
set -eu
. tests/setup/lib
after=node

bring() {
    cp "tests/setup/$name"/* "$root"
    cd "$root"
    npm ci --loglevel=error --ignore-scripts --no-audit --no-fund
    starter check-javascript "exec $(echo "$root"/node_modules/node-linux-*/bin/node) $root/check.js"
}

works() {
    echo 'export const answer = 42;' >example.js
    check-javascript example.js
}

provide check-javascript
