#!/bin/sh
# Records the newest level in its directory. Run it from the repository's root, and only before that level is released.
set -eu
build=${1:-build}
level=$(sed -n 's/^#define LEVEL_NEWEST \([0-9]*\).*/\1/p' proto/levels.h)
old=tests/released/level-8
new=tests/released/level-$level
unit=tests/unit/runtime/test_runtime_released
ninja -C "$build" --quiet released-recorders
mkdir -p "$new"

record() { # name, command
    name=$1
    shift
    output=$("$@")
    echo "$output" | grep -v '^\[' >"$new/$name.txt" # without cmocka's lines
}

record epochs "$build/$unit" - "$level"
record orders "$build/${unit}_orders" "$level"
record tasks "$build/${unit}_tasks" "$level" tests/released/level-5/script.set
record values "$build/${unit}_values" "$level" $old/documents_old.set $old/documents_new.set
record expiry "$build/${unit}_expiry" "$level" $old/keys_full.set $old/keys_narrow.set $old/keys_plain.set $old/keys_other.set
python3 -B tests/durable/record.py "$build" "$level" "$new"
