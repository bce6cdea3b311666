#!/bin/sh
# libfaketime, which gives a process a clock that is wrong: preload .cache/system/libfaketimeMT.so.1.
set -eu
. tests/setup/lib
packages=libfaketime

bring() {
    unpack
    ln -sfn "$(find "$root" -name "$1")" "$cache/$1"
}

works() {
    LD_PRELOAD=$cache/$1 FAKETIME='2001-02-03 04:05:06' date +%F | grep 2001-02-03
}

provide libfaketimeMT.so.1
