#!/bin/bash
# Runs a command as root of a user namespace whose IDs have no privileges on this machine.
#   confine.sh WORK TOOLS COMMAND...
# run.sh starts it in new mount, PID and network namespaces. The command sees WORK as /run/test, and has no network interface that leads
# outside. It cannot undo the read-only mounts made here, because they belong to a more privileged namespace.
set -eu
work=$1 tools=$2
shift 2
first_id=1900000000 # above the ranges that useradd and systemd assign

[ $$ = 1 ] || { echo "confine.sh: not in a new PID namespace; use run.sh" >&2; exit 1; }

# The tree is copied, because its owner may be the only user who can read it.
mkdir -p "$work"/{tools,logs,tree/tests,tree/deploy}
cp -R tests/kubernetes "$work/tree/tests"
cp -R deploy/helm "$work/tree/deploy"
chown -R "$first_id:$first_id" "$work"

# A new /run also hides the sockets of this machine's own services.
mount -t tmpfs -o "uid=$first_id,gid=$first_id,mode=755" tmpfs /run
mkdir /run/test
mount --bind "$work" /run/test
mount --bind -o ro "$tools" /run/test/tools
mount -t tmpfs tmpfs /tmp
mount -t tmpfs tmpfs /dev/shm
findmnt --raw --noheadings --output TARGET --submounts /sys | while read -r target; do
    mount -o remount,bind,ro "$target"
done

unshare --user sleep infinity &
holder=$!
while [ "$(readlink /proc/$holder/ns/user)" = "$(readlink /proc/self/ns/user)" ]; do sleep 0.05; done
echo "0 $first_id 65536" >/proc/$holder/uid_map
echo "0 $first_id 65536" >/proc/$holder/gid_map

# Only the settings of the new network namespace stay writable. The shell remains the first process, to reap orphans.
cd /run/test/tree
env -i PATH=/run/test/bin:/run/test/tools/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/run/test LC_ALL=C.UTF-8 KUBECONFIG=/run/test/kubeconfig \
    nsenter --user --target "$holder" unshare --mount --pid --net --uts --ipc --fork --mount-proc bash -ec '
        mount --bind /proc/sys/net /proc/sys/net
        mount --rbind /proc/sys /proc/sys
        mount -o remount,bind,ro /proc/sys
        "$@"
        exit' bash "$@" 9>&-
