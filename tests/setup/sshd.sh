#!/bin/sh
# OpenSSH's server, as Debian has it.
set -eu
. tests/setup/lib
packages=openssh-server
lowest=9.2

works() {
    sshd -V
}

provide sshd
