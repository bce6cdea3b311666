#!/bin/sh
# What the tests need that cut networks: only root can run them.
set -eu
. tests/setup/lib
packages=iproute2
lowest=0 # it prints its version in too many ways; works() asks for what the tests need

works() {
    ip -Version
    ip -json link show lo # which the ip of busybox rejects
}

[ "$(id -u)" -eq 0 ] || exit 0
provide ip
