#!/bin/sh
# Chromium and its driver, as Debian has them, with which the dashboard is tested.
set -eu
. tests/setup/lib
packages='chromium-headless-shell fonts-dejavu-core fontconfig-config'
lone=chromium-driver # it depends on the whole browser, but only needs libraries that the headless one needs, too
lowest=150

bring() {
    unpack
    # Not FONTCONFIG_SYSROOT: Chromium would still open the fonts' files outside $root.
    echo "<fontconfig><dir>$root/usr/share/fonts</dir><include>$root/etc/fonts/conf.d</include>
        <cachedir>$root/var/cache/fontconfig</cachedir></fontconfig>" >"$root/fonts.conf"
    path="FONTCONFIG_FILE=$root/fonts.conf LD_LIBRARY_PATH=$(libraries)"
    starter chromium-headless-shell "$path exec $root/usr/lib/chromium/chromium-headless-shell"
    starter chromedriver "$path exec $root/usr/bin/chromedriver"
}

# The driver only drives a browser of its own major version. Text has no width without a font.
works() {
    major=$(chromedriver --version | grep -oE '[0-9]+' | head -n 1)
    chromium-headless-shell --version | grep " $major\."
    chromium-headless-shell --no-sandbox --disable-gpu --disable-dev-shm-usage --disable-background-networking \
        "--user-data-dir=$PWD" --dump-dom \
        'data:text/html,<b id=text>text</b><script>text.append(" of width " + text.offsetWidth)</script>' |
        grep 'text of width [1-9]' || { echo 'it shows no text' && return 1; }
}

provide chromium-headless-shell chromedriver
