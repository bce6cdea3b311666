#!/bin/sh
# An identity provider that speaks OpenID Connect, from npm, with the Node.js that it needs: Debian's may be too old.
set -eu
. tests/setup/lib
after=node

bring() {
    cp "tests/setup/$name"/* "$root"
    cd "$root"
    npm ci --loglevel=error --ignore-scripts --no-audit --no-fund
    starter oidc-provider "exec $(echo "$root"/node_modules/node-linux-*/bin/node) $root/provider.js"
}

works() {
    port=$(free_port)
    listens "$port" oidc-provider "$port" client secret http://127.0.0.1
}

provide oidc-provider
