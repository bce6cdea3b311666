#!/bin/sh
# etcd's client, which the manual uses to repair a full store.
set -eu
. tests/setup/lib
packages=etcd-client
lowest=3.4

works() {
    etcdctl version
}

provide etcdctl
