#!/bin/sh
# strace, with which a test slows down a process's disk, as Debian has it.
set -eu
. tests/setup/lib
packages=strace
lowest=4.22

provide strace
