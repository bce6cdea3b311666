#!/bin/sh
# Prometheus, and promtool, which checks what it is to read.
set -eu
. tests/setup/lib
packages=prometheus
lowest=2.42

provide prometheus promtool
