#!/bin/sh
# Go, which builds Consul.
set -eu
. tests/setup/lib
packages=golang-go
lowest=1.19

works() {
    go version
    echo 'package main; import "fmt"; func main() { fmt.Println() }' >main.go
    CGO_ENABLED=0 go build -n main.go 2>/dev/null # finds the compiler and the standard library
}

provide go
