#!/bin/sh
# MySQL, as conda-forge has it. The starter has the version in its name, because `mysqld` is often a link to MariaDB.
set -eu
. tests/setup/lib
. tests/setup/lib-conda

bring() {
    install_from_conda_forge mysql-server=8.4
    starter mysqld-8.4 "exec $root/conda/bin/mysqld"
}

works() {
    unprivileged mysqld-8.4 --no-defaults --initialize-insecure "--datadir=$PWD/data" "--tmpdir=$PWD"
}

provide mysqld-8.4
