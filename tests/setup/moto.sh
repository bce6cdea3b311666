#!/bin/sh
# moto, which stands in for ECS and CloudWatch Logs. It has an environment of its own, because it needs another botocore.
set -eu
. tests/setup/lib

bring() {
    "$python" -m venv --without-pip "$root/venv"
    "$python" -m pip --python "$root/venv/bin/python" install --quiet --no-deps --only-binary :all: \
        -r "tests/setup/$name/requirements.txt"
    starter moto_server "exec $root/venv/bin/python -I -m moto.server"
}

works() {
    port=$(free_port)
    listens "$port" moto_server --host 127.0.0.1 --port "$port"
}

provide moto_server
