#!/bin/sh
# Serf, as Debian has it.
set -eu
. tests/setup/lib
packages=serf
lowest=0.8.2 # as Debian's 0.9.4 calls itself

works() {
    serf version
}

provide serf
