#!/bin/sh
# NATS, as Debian has it.
set -eu
. tests/setup/lib
packages=nats-server
lowest=2.9

provide nats-server
