#!/bin/sh
# make bench: maroon-perf. Arguments: profiles and options of bench.py, also as PROFILES="epoch failover".
set -eu
cd "$(dirname "$0")/.."
build=${BUILD:-build}
ninja -C "$build" --quiet
# shellcheck disable=SC2086
exec "$build/maroon-perf" ${PROFILES:-} "$@"
