#!/bin/bash
# Runs `make test-kubernetes`: fetches the tools, builds the images, and runs scenario.py in the namespaces of confine.sh.
#   run.sh [COMMAND...]     runs COMMAND there instead, from the top of the tree
# Environment: CTL (maroonctl), MAROON_CACHE, MRN_KEEP=1 (keep the logs), IMAGE_ARCHIVE (test these saved images instead).
set -eu
cd "$(dirname "$0")/../.."
cache=${MAROON_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/maroon}/kubernetes
maroonctl=${CTL:-build/maroonctl}
# Debian 12 has containerd 1.6, which later versions of Kubernetes do not support.
packages=(kubernetes-{server,node,client}"=1.34" kubernetes-helm coredns traefik)

fail() {
    echo "test-kubernetes: $*" >&2
    exit 1
}

# Runs a command as the first process of new namespaces. When it ends, the kernel ends their processes and removes their mounts.
confined() {
    unshare --mount --pid --fork --kill-child --mount-proc "$@" &
    namespaces=$!
    local status=0
    wait "$namespaces" || status=$?
    namespaces=
    return "$status"
}

clean_up() {
    local status=$?
    trap '' INT TERM HUP
    if [ -n "$namespaces" ]; then
        pkill -KILL --parent "$namespaces" || kill -KILL "$namespaces" 2>/dev/null || true
        wait "$namespaces" 2>/dev/null || true
    fi
    if [ -d "$work/logs" ] && { [ "$status" = 1 ] || [ -n "${MRN_KEEP:-}" ]; }; then
        mv "$work/logs" "$work-logs"
        echo "test-kubernetes: the logs are in $work-logs" >&2
    fi
    rm -rf --one-file-system "$work"
}

[ "$(id -u)" = 0 ] || fail "needs root, to build the image and to map a range of user IDs; run sudo make test-kubernetes"
mkdir -p "$cache"
exec 9>"$cache/lock"
flock --nonblock 9 || fail "another run is using $cache; wait until it ends"

if [ "$(cat "$cache/tools/complete" 2>/dev/null)" != "${packages[*]}" ]; then
    command -v micromamba >/dev/null || fail "micromamba is not in PATH. It installs Kubernetes, Helm, CoreDNS and Traefik from conda-forge." \
        "It is a single program: see \"Micromamba Installation\" in the Mamba documentation, or run: conda install -c conda-forge micromamba"
    echo "test-kubernetes: installing ${packages[*]}"
    rm -rf "$cache/tools"
    micromamba create --yes --quiet --root-prefix "$cache/mamba" --prefix "$cache/tools" --override-channels --channel conda-forge "${packages[@]}"
    echo "${packages[*]}" >"$cache/tools/complete"
fi
PATH=$cache/tools/bin:$PATH python3 tests/kubernetes/chart.py

namespaces=
work=$(mktemp -d /var/tmp/maroon-kubernetes.XXXXXX)
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

python3 -B tests/kubernetes/projects.py "$maroonctl" "$work"
if [ -z "${IMAGE_ARCHIVE:-}" ]; then
    echo "test-kubernetes: building the images, which takes several minutes if the sources have changed"
    confined env TMPDIR="$work" sh tests/kubernetes/image.sh "$cache" "$work/vault"
fi
install -m 644 "${IMAGE_ARCHIVE:-$cache/image.tar}" "$work/image.tar"
install -D "$maroonctl" "$work/bin/maroonctl"
[ $# -gt 0 ] || set -- python3 -B tests/kubernetes/scenario.py
confined --net --uts --ipc bash tests/kubernetes/confine.sh "$work" "$cache/tools" "$@"
