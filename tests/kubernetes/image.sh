#!/bin/sh
# Builds maroon's image with deploy/docker/build.sh, and saves it as CACHE/image.tar.
#   image.sh CACHE
# Run it in its own mount and PID namespaces. Podman with chroot isolation needs no daemon, cgroup or firewall rule, and keeps
# its layers in CACHE, so an unchanged tree is not compiled again.
set -eu
cache=$1
image=localhost/maroon:test
cd "$(dirname "$0")/../.."

# Podman also keeps locks and state outside its --root. /etc/resolv.conf may point into /run, so only its own directories are hidden.
mount -t tmpfs tmpfs /dev/shm
for directory in /run/libpod /run/containers /var/lib/containers; do
    mkdir -p "$directory"
    mount -t tmpfs tmpfs "$directory"
done

export BUILDAH_ISOLATION=chroot BUILDAH_FORMAT=docker
export DOCKER="podman --root $cache/layers --runroot /run/containers/storage --storage-driver overlay --cgroup-manager cgroupfs --events-backend none"
sh deploy/docker/build.sh "$image"
rm -f "$cache/image.tar"
$DOCKER save --quiet --output "$cache/image.tar" "$image"
$DOCKER image prune --force --filter until=168h >/dev/null
