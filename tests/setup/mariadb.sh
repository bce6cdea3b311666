#!/bin/sh
# MariaDB, as Debian has it.
set -eu
. tests/setup/lib
packages='mariadb-server-core mariadb-client-core'
lowest=10.11

bring() {
    unpack
    # Whether it reads files of settings must be its first option.
    starter mariadbd "first=\$1; shift; LD_LIBRARY_PATH=$(libraries) \
exec $root/usr/sbin/mariadbd \"\$first\" --lc-messages-dir=$root/usr/share/mysql"
    starter mariadb-install-db "LD_LIBRARY_PATH=$(libraries) exec $root/usr/bin/mariadb-install-db --basedir=$root/usr"
}

works() {
    mariadbd --no-defaults --version
    unprivileged mariadb-install-db --no-defaults "--datadir=$PWD/data" "--tmpdir=$PWD" --skip-test-db \
        --innodb-log-file-size=4M --auth-root-authentication-method=normal
}

provide mariadbd mariadb-install-db
