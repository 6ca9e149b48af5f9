#!/bin/sh
# Builds a fuzzer and runs it on its corpus, with its dictionary if it has one.
#   run.sh BUILD NAME [LIBFUZZER_OPTION...]
# A failing input is saved with the test's logs, or else next to the fuzzer. After fixing the bug, add that input to corpus/NAME.
set -eu
here=$(dirname "$0")
build=$1 name=$2
shift 2
fuzzer=tests/fuzz/fuzz_$name
flock "$build" ninja -C "$build" --quiet "$fuzzer" # tests run in parallel, and ninja takes no lock

# libFuzzer writes new inputs to the first directory, and only reads the others.
found=$(mktemp -d)
trap 'rm -rf "$found"' EXIT
trap 'exit 130' INT TERM
[ ! -f "$here/fuzz_$name.dict" ] || set -- -dict="$here/fuzz_$name.dict" "$@"
# By default, libFuzzer reports a crash with status 77, which means "skipped" to our runners.
"$build/$fuzzer" -error_exitcode=1 -artifact_prefix="${MRN_LOGS:-$build/tests/fuzz}/fuzz_$name-" -print_final_stats=1 \
    "$@" "$found" "$here/corpus/$name"
