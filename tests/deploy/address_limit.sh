#!/bin/sh
# A node that cannot reserve its addresses names the limit: address_limit.sh NODE
set -eu
unshare -n true || { echo "skipped: needs root"; exit 77; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# shellcheck disable=SC2016 # the inner shell expands it
unshare -n sh -c 'ip link set lo up; exec prlimit --as=400000000 "$@"' sh "$1" --data-dir "$work" 2>&1 | tee "$work/log"
grep -q 'not_started.*only 381 MiB.*ulimit -v' "$work/log"
