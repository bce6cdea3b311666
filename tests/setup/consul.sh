#!/bin/sh
# Consul, from its Go module: the version that most tests use, and the lowest that works. Building takes minutes, so it goes
# on in the background: tests that need Consul wait for it (tests/support/storage/consul.py).
set -eu
. tests/setup/lib

current consul consul-lowest && exit

# Runs a Go command that downloads modules. Go gives up at the first failed request, but keeps what it has fetched.
go_with_retries() { # ARGUMENT...
    for pause in 5 20 60 120; do
        GOFLAGS=-mod=mod go "$@" && return
        sleep $pause
    done
    GOFLAGS=-mod=mod go "$@"
}

# Builds Consul from the go.mod in the current folder.
build() { # PROGRAM
    printf 'package main\n\nfunc main() {}\n' >main.go # Go installs by version only what replaces no dependencies
    # Only compiling yields to the tests. A download that did would time out in its TLS handshake on a busy machine.
    go_with_retries list -deps github.com/hashicorp/consul >/dev/null
    GOFLAGS=-mod=mod nice -n 19 go build -ldflags '-s -w' -o consul github.com/hashicorp/consul
    ./consul version
    starter "$1" "exec $PWD/consul"
}

if [ "$step" = build ]; then
    parts=$PWD/tests/setup/consul
    cd "$root"
    rm -rf go.mod go.sum lowest
    go mod init build
    go_with_retries get github.com/hashicorp/consul@v1.6.10
    build consul

    mkdir -p lowest/discover lowest/text
    cd lowest
    cp "$parts/lowest.mod" go.mod
    cp "$parts/discover.go" discover
    cp "$parts/text.go" text
    echo 'module github.com/hashicorp/go-discover' >discover/go.mod
    echo 'module github.com/tonnerre/golang-text' >text/go.mod
    build consul-lowest
    seal
    exit
fi

tests/setup/go.sh
mkdir -p "$root"
exec 9>"$root/lock" # held until the build is over
flock --nonblock 9 || exit 0
say 'building Consul, in the background ...'
CGO_ENABLED=0 "$0" build >"$root/log" 2>&1 </dev/null &
