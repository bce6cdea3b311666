#!/bin/sh
# wrk, which the benchmarks call, as Debian has it.
set -eu
. tests/setup/lib
packages=wrk
lowest=4.1

works() {
    wrk --version | grep '^wrk ' # its status is always 1
}

provide wrk
