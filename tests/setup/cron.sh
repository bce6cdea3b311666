#!/bin/sh
# Debian's cron and its crontab. They only run in a mount namespace (tests/support/migration/real_cron.py).
set -eu
. tests/setup/lib
packages=cron

bring() {
    prepare_apt
    (cd "$root" && apt download $packages && dpkg-deb --extract cron_*.deb . && rm cron_*.deb)
    starter "$1" "exec $root/usr/sbin/cron"
}

works() {
    ldd "$root/usr/sbin/cron" "$root/usr/bin/crontab" >libraries
    ! grep 'not found' libraries
}

provide debian-cron
