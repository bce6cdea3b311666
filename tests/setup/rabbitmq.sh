#!/bin/sh
# RabbitMQ, as Debian has it.
set -eu
. tests/setup/lib
packages=rabbitmq-server

bring() {
    unpack
    cp tests/setup/rabbitmq/start "$root"
    starter rabbitmq "LD_LIBRARY_PATH=$(libraries) exec $root/start"
}

works() {
    port=$(free_port)
    touch rabbitmq.conf
    listens "$port" rabbitmq "$PWD" "$port" "$(free_port)" "$(free_port)"
}

provide rabbitmq
