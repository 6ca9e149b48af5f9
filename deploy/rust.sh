#!/bin/sh
# make rust: makes sure that there is a Rust toolchain with the WebAssembly target, clippy and rustfmt.
# It extends the user's rustup toolchain if it can, and otherwise installs the distribution's packages.
# --find only prints the directory of such a toolchain, and fails if there is none.
set -eu
TARGET=wasm32-unknown-unknown

# cmd/ctl/app/app_rust.c searches in the same way.
find_toolchain() (
    IFS=:
    for bin in $PATH ${CARGO_HOME:-${HOME:-}/.cargo}/bin /usr/bin; do
        [ -x "$bin/cargo" ] || continue
        [ -d "$("$bin/rustc" --print target-libdir --target $TARGET 2>/dev/null)" ] || continue
        echo "$bin"
        return 0
    done
    return 1
)

is_complete() {
    bin=$(find_toolchain) && "$bin/cargo-clippy" --version >/dev/null 2>&1 && "$bin/rustfmt" --version >/dev/null 2>&1
}

if [ "${1:-}" = --find ]; then
    find_toolchain
    exit
fi

if ! is_complete && command -v rustup >/dev/null; then
    if ! { timeout 120 rustup target add $TARGET && timeout 120 rustup component add clippy rustfmt; }; then
        echo "rustup could not add the target $TARGET; using the distribution's packages" >&2
    fi
fi
is_complete || sh "$(dirname "$0")/install-deps.sh" rust
if ! bin=$(find_toolchain); then
    echo "there is still no Rust toolchain with the target $TARGET; install rustup, and run \`rustup target add $TARGET\`" >&2
    exit 1
fi
echo "$("$bin/rustc" --version) in $bin"
