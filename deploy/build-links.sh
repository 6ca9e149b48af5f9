#!/bin/sh
# Links the paths that programs, libraries and generated headers had in the build directories of earlier releases to their current ones.
# usage: build-links.sh BUILD
set -eu
cd "${1:?build directory}"
[ -d meson-private ]

link() { # earlier path, current path
    rm -rf "$1" # also the stale output of an earlier release
    mkdir -p "$(dirname "$1")"
    ln -sr "$2" "$1"
}

for folder in lib/common lib/config lib/schema lib/security engine/applications engine/runtime engine/sql engine/wasm cmd/sink \
    hugepages/preflight; do
    link "${folder#*/}" "$folder"
done
link gateway/transcode lib/transcode
link trace/libtrace.a engine/capture/libcapture.a
link controlplane/ctl/maroonctl maroonctl
