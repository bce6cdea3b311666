#!/bin/sh
# A server of MongoDB's wire protocol, a program in Java that Maven brings.
set -eu
. tests/setup/lib
after=java

bring() {
    bring_java_program "$1" '-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx384m MongoOnLoopback'
}

works() {
    port=$(free_port)
    listens "$port" mongodb-server 127.0.0.1 "$port"
}

provide mongodb-server
