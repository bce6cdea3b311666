#!/bin/sh
# ZooKeeper's server, a program in Java, as Debian has it.
set -eu
. tests/setup/lib
after=java
packages=libzookeeper-java

bring() {
    unpack
    classes=
    for jar in zookeeper zookeeper-jute slf4j-api slf4j-simple snappy-java metrics-core \
        netty-buffer netty-codec netty-common netty-handler netty-resolver netty-transport \
        netty-transport-native-epoll netty-transport-native-unix-common; do
        classes=$classes:$root/usr/share/java/$jar.jar
    done
    starter "$1" "exec $cache/bin/java \${JVMFLAGS:-} -cp '${classes#:}' org.apache.zookeeper.server.quorum.QuorumPeerMain"
}

works() {
    zookeeper_listens "$1"
}

provide zookeeper-server
