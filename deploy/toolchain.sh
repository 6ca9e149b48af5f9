#!/bin/sh
# Makes sure that GCC 16 and Node.js 26 are at hand. Debian 12 and 13 have older versions, so micromamba installs a missing tool from
# conda-forge, without root privileges. A tool on PATH that is recent enough is left alone.
#   toolchain.sh TOOL...  TOOL is gcc, node, arm64 for the cross compiler `arm64-cc`, or rust for a current Rust
#   toolchain.sh --bin    prints the directory of the installed commands, which the Makefile puts first on PATH
# MAROON_TOOLCHAIN is the prefix to install into. The default is toolchain/ in maroon's cache.
set -eu
GCC_VERSION=16 # as in meson.build
NODE_VERSION=26
prefix=${MAROON_TOOLCHAIN:-${MAROON_CACHE:-${XDG_CACHE_HOME:-${HOME:-/root}/.cache}/maroon}/toolchain}
PATH=$prefix/bin:$PATH

is_recent() { # the oldest major version, and the command that prints the version
    oldest=$1
    shift
    major=$("$@" 2>/dev/null | sed 's/^v//; s/\..*//')
    [ "${major:-0}" -ge "$oldest" ] 2>/dev/null
}

# Installs packages into $home. Each tool has its own directory, so that the compiler does not find the libraries of Node.js.
fetch() { # the tool's name for people, and the packages
    name=$1
    shift
    if ! command -v micromamba >/dev/null; then
        echo "toolchain: maroon needs $name. Put it first on PATH, or install micromamba, which can fetch it from conda-forge." >&2
        exit 1
    fi
    echo "toolchain: installing $name from conda-forge into $prefix"
    home=$prefix/lib/conda-forge/$tool
    mkdir -p "$prefix/bin"
    rm -rf "$home"
    micromamba create --yes --quiet --root-prefix "$home.downloads" --prefix "$home" --override-channels --channel conda-forge "$@"
    rm -rf "$home.downloads"
}

wrap() { # the command's name, the program in $home/bin, and its first arguments
    rm -f "$prefix/bin/$1"
    printf '#!/bin/sh\nexec "%s" %s "$@"\n' "$home/bin/$2" "${3:-}" >"$prefix/bin/$1"
    chmod 755 "$prefix/bin/$1"
}

install_gcc() {
    machine=$(uname -m)
    platform=linux-${machine#x86_}
    fetch "GCC $GCC_VERSION or later" "gcc_impl_$platform>=$GCC_VERSION" "gxx_impl_$platform>=$GCC_VERSION"
    # Programs must use the system's libraries and run without this directory. Only the sanitizers' libraries stay here.
    sed -i 's/%{!static:-rpath /%{fsanitize=*:-rpath /' "$home"/lib/gcc/*/*/specs
    rm -f "$home/lib/libzstd.so"
    system="--sysroot=/ -B/usr/lib/$machine-linux-gnu -idirafter /usr/include/$machine-linux-gnu"
    for name in g++ c++; do wrap $name "$machine-conda-linux-gnu-g++" "$system -static-libstdc++"; done
    for name in gcov gcc-ar; do wrap $name "$machine-conda-linux-gnu-$name"; done
    for name in gcc cc; do wrap $name "$machine-conda-linux-gnu-gcc" "$system"; done
}

install_node() {
    fetch "Node.js $NODE_VERSION or later, with npm" "nodejs>=$NODE_VERSION"
    for name in npm npx node; do ln -sf "$home/bin/$name" "$prefix/bin/$name"; done
}

install_arm64() {
    fetch "a cross compiler for arm64" gcc_impl_linux-aarch64
    wrap arm64-cc aarch64-conda-linux-gnu-gcc
}

# Only tests use it, through the link rust-bin/. It stays off PATH, so that the other tests use the oldest supported version.
install_rust() {
    fetch "a current Rust" --no-deps "rust>=1.85" "rust-std-$(uname -m)-unknown-linux-gnu" rust-std-wasm32-unknown-unknown
    ln -sfn "$home/bin" "$prefix/rust-bin"
}

for tool; do
    case $tool in
    --bin) echo "$prefix/bin" ;;
    gcc) [ -n "${CC:-}" ] || is_recent $GCC_VERSION cc -dumpversion || install_gcc ;; # meson checks a compiler that CC names
    node) { is_recent $NODE_VERSION node --version && command -v npm >/dev/null; } || install_node ;;
    arm64) command -v arm64-cc >/dev/null || install_arm64 ;;
    rust) [ -x "$prefix/rust-bin/cargo" ] || install_rust ;;
    *) echo "usage: $0 --bin | gcc|node|arm64|rust..." >&2 && exit 2 ;;
    esac
done
