#!/bin/sh
# Kafka, a program in Java that Maven brings. The first argument is the class to run.
set -eu
. tests/setup/lib
after=java

bring() {
    bring_java_program "$1" '-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx256m -Dorg.slf4j.simpleLogger.defaultLogLevel=warn'
}

works() {
    kafka kafka.tools.StorageTool random-uuid
}

provide kafka
