#!/bin/sh
# PgBouncer, as Debian has it.
set -eu
. tests/setup/lib
packages=pgbouncer
lowest=1.18

works() {
    unprivileged pgbouncer --version
}

provide pgbouncer
