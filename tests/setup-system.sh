#!/bin/sh
# Brings the programs that tests and benchmarks call, under .cache/system; does nothing where all are there already.
# Each is started once. What can't be had or doesn't work is named at the end, and the others are brought all the same.
set -eu
cd "$(dirname "$0")/.."
mkdir -p .cache/system
# One run at a time; what goes on in the background doesn't hold the lock.
[ "${1:-}" = locked ] || exec flock --close .cache/system/lock "$PWD/tests/setup-system.sh" locked
exec >&2

rm -rf .cache/system/failed
export SETUP_TRY_ONCE=1 # also a script that several others need
# All at once, because they mostly wait for downloads. Unlike `&`, xargs lets Ctrl-C end them.
# shellcheck disable=SC2016 # for the inner shell
missing=$(printf '%s\n' tests/setup/*.sh | xargs -P 0 -n 1 sh -c '"$0" >&2 || basename "$0" .sh' | sort | paste -sd ' ')
[ -n "$missing" ] || exit 0
echo "setup-system: could not bring: $missing. The reasons are above."
exit 1
