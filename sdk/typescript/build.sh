#!/bin/sh
# Builds the TypeScript engine and copies the build tool next to it.
#   build.sh OUT_DIR [WASM_PRECOMPILE]  with that program, also adds the engine's machine code
#   build.sh --flags                    prints the compiler flags for the linter, one per line
# The libraries are compiled once for each combination of their sources, the compiler and the flags, into the
# cache that all checkouts share. Later runs compile only engine/, or nothing if OUT_DIR is up to date.
# shellcheck disable=SC2086,SC2089,SC2090 # lists of flags are split into words, and their quotes are for C
set -eu

here=$(cd "$(dirname "$0")" && pwd)
out=${1:?usage: build.sh OUT_DIR [WASM_PRECOMPILE]}
precompile=${2:-}
cache=${MAROON_CACHE:-${XDG_CACHE_HOME:-${HOME:-/root}/.cache}/maroon}/quickjs
clang=${WASM_CC:-clang}
mkdir -p "$cache/include"
: >>"$cache/include/setjmp.h" # QuickJS includes it without using it, and wasi-libc has none
: >>"$cache/include/config.h" # libmd needs none of its settings here

exec 9>"$cache/lock"
flock 9
source=$(sh "$here/fetch-sources.sh" "$cache")
version=$(cat "$source/VERSION")

target="--target=wasm32-wasi --sysroot=/usr"
flags="$target -O2 -fwrapv -DNDEBUG -D_GNU_SOURCE -mcpu=mvp -mbulk-memory -msign-ext -mmutable-globals -mnontrapping-fptoint"
quickjs_flags="-DEMSCRIPTEN -DCONFIG_VERSION=\"$version\""
if [ "$out" = --flags ]; then
    printf '%s\n' $flags $quickjs_flags -isystem "$source" -isystem "$cache/include" -isystem "$cache/ada/include" \
        -isystem "$cache/libmd/include"
    exit
fi
mkdir -p "$out"

digest() { sha256sum | cut -c 1-16; }
objects=$cache/$version-$({
    "$clang" --version
    echo "$flags -w $quickjs_flags"
    cat "$source"/*.[ch] "$here"/engine/interpreter.[ch] "$cache"/ada/src/*.cpp "$cache"/libmd/src/sha[12].c
} | digest)

if [ ! -d "$objects" ]; then
    echo "make typescript: compiling QuickJS $version, ada and libmd, which takes about two minutes" >&2
    work=$objects.partial
    rm -rf "$work"
    mkdir "$work"
    for file in "$here/engine/interpreter.c" "$source/cutils.c" "$source/dtoa.c" "$source/libregexp.c" "$source/libunicode.c" \
        "$cache"/libmd/src/sha[12].c; do
        "$clang" $flags -w $quickjs_flags -I"$cache/include" -I"$source" -I"$cache/libmd/include" -ffile-prefix-map="$source"=quickjs \
            -c "$file" -o "$work/$(basename "$file" .c).o"
    done
    # The objects are linked in the order of their names, so two symbols enclose ada's tables for engine/url.c.
    echo 'const char url_tables_start[1] = {1};' | "$clang" $flags -x c -c - -o "$work/url1.o"
    "$clang" $flags -Os -w -std=c++17 -fno-exceptions -fno-rtti -isystem /usr/include/wasm32-wasi/c++/v1 -I"$cache/ada/include" \
        -ffile-prefix-map="$cache"/= -c "$cache/ada/src/ada.cpp" -o "$work/url2.o"
    echo 'const char url_tables_end[1] = {1};' | "$clang" $flags -x c -c - -o "$work/url3.o"
    mv "$work" "$objects"
fi
exec 9>&-

# Each file is replaced in one step, because a test may be using the old one.
install_file() {
    cmp -s "$1" "$out/$2" || { cp "$1" "$out/$2.$$" && mv "$out/$2.$$" "$out/$2"; }
}
for file in "$here"/builder/*.mjs; do install_file "$file" "$(basename "$file")"; done
install_file "$source/LICENSE" LICENSE.quickjs
install_file "$cache/ada/LICENSE-MIT" LICENSE.ada
install_file "$cache/libmd/COPYING" LICENSE.libmd
install_file "$cache/cldr/copyright" LICENSE.cldr

stamp=$({ echo "$objects"; cat "$0" "$here"/engine/* "$here/collation.py" "$here"/../../include/maroon/caller.h \
    "$here"/../../include/maroon/module.h "$here"/../../include/maroon/scan_*.h; } | digest)
if [ ! -f "$out/engine.wasm" ] || [ "$(cat "$out/engine.stamp" 2>/dev/null)" != "$stamp" ]; then
    python3 "$here/collation.py" "$cache/cldr" >"$out/collation.bin.$$"
    mv "$out/collation.bin.$$" "$out/collation.bin"
    set --
    for file in "$here"/engine/*.c; do
        case $file in */interpreter.c | */arena.c) ;; *) set -- "$@" "$file" ;; esac
    done
    # arena.c comes last, so that the JavaScript heap lies above all other data and an image ends with it.
    "$clang" $flags -std=gnu11 -Wall -Wextra -Werror -isystem "$source" -isystem "$cache/ada/include" \
        -isystem "$cache/libmd/include" -I"$here/../../include" -nostdlib "$@" "$objects"/*.o \
        -lc++ -lc++abi -lc "$("$clang" $target -print-libgcc-file-name)" "$here/engine/arena.c" \
        -Wl,--no-entry,--stack-first,-z,stack-size=1048576,--initial-memory=67108864,--max-memory=67108864 \
        -Wl,--export=__heap_base,--export=__stack_pointer,--strip-all -o "$out/engine.wasm.$$"
    mv "$out/engine.wasm.$$" "$out/engine.wasm"
    echo "$stamp" >"$out/engine.stamp"
fi

[ -n "$precompile" ] || exit 0
object=$(flock "$cache/code.lock" "$precompile" "$out/engine.wasm" "$cache/code")
install_file "$object" "${object##*/}"
find "$out/" -name '*.so' ! -name "${object##*/}" -delete
