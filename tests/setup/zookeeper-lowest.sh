#!/bin/sh
# The lowest version of ZooKeeper that works, by Maven.
set -eu
. tests/setup/lib
after=java

bring() {
    bring_java_program "$1" "\${JVMFLAGS:-} org.apache.zookeeper.server.quorum.QuorumPeerMain"
}

works() {
    zookeeper_listens "$1"
}

provide zookeeper-lowest
