#!/bin/sh
# DynamoDB Local, a program in Java that Maven brings.
set -eu
. tests/setup/lib
after=java

bring() {
    bring_java_program "$1" \
        "-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx512m -Dsqlite4java.library.path=$root/jars DynamoDbOnLoopback"
}

works() {
    port=$(free_port)
    listens "$port" dynamodb-local 127.0.0.1 "$port" "$PWD"
}

provide dynamodb-local
