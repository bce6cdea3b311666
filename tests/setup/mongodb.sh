#!/bin/sh
# MongoDB, as conda-forge has it.
set -eu
. tests/setup/lib
. tests/setup/lib-conda

bring() {
    install_from_conda_forge mongodb=8.0
    starter mongod "exec $root/conda/bin/mongod"
}

works() {
    port=$(free_port)
    listens "$port" mongod --dbpath . --bind_ip 127.0.0.1 --port "$port" --nounixsocket
}

provide mongod
