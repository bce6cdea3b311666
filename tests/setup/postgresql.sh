#!/bin/sh
# PostgreSQL, as Debian has it: off PATH where it is installed.
set -eu
. tests/setup/lib
packages=postgresql
lowest=12

works() {
    postgres --version
    unprivileged initdb --pgdata data --no-sync --auth=trust --locale=C
}

PATH=$PATH:$(printf '%s\n' /usr/lib/postgresql/*/bin | sort --version-sort | tail -n 1)
provide postgres initdb
