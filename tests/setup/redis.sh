#!/bin/sh
# Redis, as Debian has it.
set -eu
. tests/setup/lib
packages=redis-server
lowest=6.2

provide redis-server
