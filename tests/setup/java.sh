#!/bin/sh
# Java, its compiler and Maven, for the servers that are written in it.
set -eu
. tests/setup/lib
packages='maven default-jdk-headless'
lowest=17

bring() {
    unpack
    trusted=$(find "$root" -path '*/security/cacerts')
    rm "$trusted"
    starters "$@"
    java tests/setup/java/TrustStore.java /etc/ssl/certs/ca-certificates.crt "$trusted"
}

works() {
    java -XshowSettings:properties -version 2>&1 | sed -n 's/.*java.specification.version = \(.*\)/\1.0/p'
    echo 'class Empty {}' >Empty.java
    javac --release "$lowest" Empty.java
    mvn --version
}

provide java javac mvn
