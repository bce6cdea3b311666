#!/bin/sh
# etcd, as Debian has it.
set -eu
. tests/setup/lib
packages=etcd-server
lowest=3.4

provide etcd
