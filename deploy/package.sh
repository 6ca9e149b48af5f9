#!/bin/bash
# package.sh build DIRECTORY   the Debian packages, built from this tree, into DIRECTORY
# package.sh test [DIRECTORY]  builds them, or takes those in DIRECTORY; looks at them with lintian, installs them in a clean root; starts
#                              a single node and a gateway there as the units would, asks them with curl; follows the first
#                              hour of docs/tutorial/first-application.md with nothing but maroon and maroon-dev; boots that root with
#                              systemd as its process 1, which starts the units; hangs the node until the watchdog ends it;
#                              starts them with shared-cores.conf; purges them.
#                              Root, and a Debian archive that can be reached. Leaves no file, mount or process behind.
#                              It also follows the tutorials for TypeScript and Rust, each after installing only its package,
#                              and the guide to the low-latency client.
# package.sh production [DIRECTORY]  follows docs/how-to/production.md with these packages, on containers that run systemd
# TYPESCRIPT=no leaves out maroon-typescript and the engine's machine code, so nodes compile the engine themselves.
# TYPESCRIPT=auto does so only if the engine does not build.
# TRAIN=no skips profile-guided optimization. The programs are then slower, but a repeated build comes from ccache, if it is installed.
set -euo pipefail
cd "$(dirname "$0")/.."
. deploy/clean-root.sh
suite=${SUITE:-$(clean_root_own_suite)}
work=$(mktemp -d "${TMPDIR:-/tmp}/maroon-package.XXXXXX")
root=$work/root
net=maroon-package-$$       # its network, loopback only

end() {
    trap - EXIT INT TERM HUP
    clean_root_close
    if [ -n "${boot:-}" ]; then
        kill -9 "$boot" 2>/dev/null || true
        wait "$boot" 2>/dev/null || true
    fi
    for group in /sys/fs/cgroup/{,*/}"$net"; do # systemd's, empty once its processes are gone
        for _ in 1 2 3 4 5 6 7 8 9 10; do
            [ -d "$group" ] || break
            find "$group" -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.2
        done
    done
    ip netns del "$net" 2>/dev/null || true
    if grep -qF " $work/" /proc/mounts; then
        echo "package: mounts are left in $work; it is not removed" >&2
        exit 1
    fi
    rm -rf "$work"
}
trap end EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

fail() { echo "package: $1" >&2; exit 1; }

# Builds in a copy: dpkg-buildpackage writes beside and into its tree.
build() {
    mkdir "$work/maroon"
    if git rev-parse --is-inside-work-tree >/dev/null 2>&1; then
        git ls-files -z --cached --others --exclude-standard | tar -c --null --files-from=- --ignore-failed-read | tar -x -C "$work/maroon"
    else
        tar -c --exclude='./build*' --exclude=./.maroon . | tar -x -C "$work/maroon"
    fi
    sh lib/config/commit.sh >"$work/maroon/.commit"
    profile=
    case ${TYPESCRIPT:-yes} in
    no) ;;
    yes | auto)
        # A failure shows now, and not after the long build. debian/rules finds the compiled QuickJS in the cache.
        if sh sdk/typescript/build.sh "$work/engine"; then
            profile=--build-profiles=pkg.maroon.typescript
        elif [ "${TYPESCRIPT:-yes}" = auto ]; then
            echo "package: the TypeScript engine does not build, and is left out"
        else
            fail "the TypeScript engine does not build; TYPESCRIPT=no leaves it out"
        fi
        ;;
    *) fail "TYPESCRIPT is $TYPESCRIPT; use yes, no or auto" ;;
    esac
    if [ "${TRAIN:-yes}" = no ]; then
        export DEB_BUILD_OPTIONS="${DEB_BUILD_OPTIONS:-} notrain" CCACHE_BASEDIR=$work CCACHE_NOHASHDIR=1
    fi
    echo "package: building"
    (cd "$work/maroon" && nice dpkg-buildpackage -us -uc -b $profile) >"$work/build.log" 2>&1 || {
        tail -n 40 "$work/build.log" >&2
        fail "the build failed"
    }
    ls -l "$work"/*.deb | awk '{ print "package:", $5, "bytes", $9 }' | sed "s|$work/||"
}

install() { # name, package files; $others names packages of Debian
    name=$1
    shift
    cp "$@" "$root/tmp/"
    echo "package: apt-get install $name"
    clean_root_enter sh -c "apt-get update -q && apt-get install -y -q --no-install-recommends /tmp/*.deb ${others:-}" >"$work/install.log" 2>&1 || {
        tail -n 20 "$work/install.log" >&2
        fail "the packages do not install"
    }
    rm "$root"/tmp/*.deb
}

install_node() {
    clean_root_add_micromamba || fail "Node.js cannot be installed"
    clean_root_enter env MAROON_TOOLCHAIN=/usr sh -s node <deploy/toolchain.sh || fail "Node.js does not install"
}

install_packages() {
    install "libmaroon, maroon-sink" "$work"/libmaroon*.deb "$work"/maroon-sink_*.deb
    clean_root_enter dpkg -V maroon maroon-sink maroon-dev libmaroon0 libmaroon-dev || fail "installed files differ from the package's"
    for program in maroon-node maroon-gateway maroon-reader; do
        clean_root_enter "$program" --version
        clean_root_enter "$program" --check-config --config "/etc/maroon/${program#maroon-}.conf" >/dev/null
    done
    clean_root_enter maroon-hugepages plan --config /etc/maroon/node.conf | tail -n 1
    clean_root_enter maroon-sink --version
    clean_root_enter maroon-sink postgres --check-config --config /etc/maroon/sink.conf
    for file in lib/systemd/system/maroon-{node,reader,sink}.service usr/share/maroon/monitoring/{alerts.yml,dashboard.json}; do
        [ -s "$root/$file" ] || fail "/$file is not installed"
    done
    ! dpkg-deb -f "$work"/maroon_*.deb Depends | grep libpq || fail "maroon depends on libpq, which only maroon-sink needs"
}

# As the unit says: its user, its directories, no privileges, its command; the network is a loopback of its own.
as_unit() { # name
    command=$(sed -n 's/^ExecStart=//p' "$root/lib/systemd/system/$1.service")
    clean_root_enter install -d -m 700 -o maroon -g maroon "/run/$1"
    nsenter -t "$clean_root_inner" -m -p --net="/run/netns/$net" chroot "$root" env -i PATH=/usr/bin:/bin "XDG_RUNTIME_DIR=/run/$1" \
        setpriv --reuid=maroon --regid=maroon --clear-groups --inh-caps=-all --bounding-set=-all --no-new-privs \
        $command >>"$work/$1.log" 2>&1 &
}
stop() { # signal, name: of our namespace only
    for pid in $(pgrep -x "$(echo "$2" | cut -c-15)"); do
        [ "$(readlink "/proc/$pid/ns/pid")" != "$(readlink "/proc/$clean_root_inner/ns/pid")" ] || kill "-$1" "$pid"
    done
    sleep 0.5
}
ask() { nsenter --net="/run/netns/$net" curl -sS --max-time 10 "$@"; }
call() { ask -H 'content-type: application/json' -d "$2" "http://127.0.0.1:5000/bank.v1.Bank/$1"; }
await() { # name, URL
    for _ in $(seq 150); do
        ask -f -o /dev/null "$2" 2>/dev/null && return
        sleep 0.2
    done
    cat "$work/$1.log" >&2
    fail "$1 is not ready"
}

try() {
    as_unit maroon-node
    await maroon-node http://127.0.0.1:9100/readyz
    as_unit maroon-gateway
    await maroon-gateway http://127.0.0.1:5000/readyz
    echo "\$ curl localhost:5000/bank.v1.Bank/Deposit -H 'content-type: application/json' -d '{\"account\":\"1\",\"amount\":\"100\"}'"
    answer=$(call Deposit '{"account":"1","amount":"100"}')
    echo "$answer"
    [ "$answer" = '{"balance":"100"}' ] || fail "the deposit was answered with: $answer"
    nsenter -t "$clean_root_inner" -m -p --net="/run/netns/$net" chroot "$root" maroonctl bench Echo --count 100 || fail "maroonctl bench fails"
    [ "$(stat -c %a "$root/var/lib/maroon")" = 700 ] || fail "/var/lib/maroon is open to others"
    stop KILL maroon-node 2>/dev/null # and started again, the state is still there: durability = disk
    as_unit maroon-node
    await maroon-node http://127.0.0.1:9100/readyz
    answer=$(call Balance '{"account":"1"}')
    echo "after kill -9 and a start: $answer"
    [ "$answer" = '{"balance":"100"}' ] || fail "the balance after a restart is: $answer"
    clean_root_enter install -d -m 700 -o maroon -g maroon /var/lib/maroon-reader # its unit's StateDirectory
    as_unit maroon-reader
    await maroon-reader http://127.0.0.1:5100/readyz
    ask -f -o /dev/null http://127.0.0.1:5100/ || fail "the reader does not serve the console"
    stop TERM maroon-reader
    stop TERM maroon-gateway
    stop TERM maroon-node
    grep -q 'stopped why=signal' "$work/maroon-node.log" || { cat "$work/maroon-node.log" >&2; fail "the node did not end cleanly"; }
}

# Runs a command with the arguments that start a shell for the user ann, who has no network but the loopback.
with_reader() {
    "$@" nsenter -t "$clean_root_inner" -m -p --net="/run/netns/$net" chroot "$root" \
        setpriv --reuid=ann --regid=ann --init-groups env -i PATH=/usr/bin:/bin LC_ALL=C.UTF-8 HOME=/home/ann sh -c 'cd && exec sh'
}

# userdel refuses while a process of the user is still stopping.
remove_reader() {
    for _ in $(seq 120); do
        clean_root_enter userdel -r ann 2>/dev/null && return
        sleep 0.5
    done
    fail "a process of the tutorial's user is still running"
}

# The first hour of docs/tutorial/first-application.md, as a user of a machine that has the two packages and what they depend on.
develop() {
    install "maroon, maroon-dev" "$work"/maroon_*.deb "$work"/maroon-dev_*.deb
    clean_root_enter useradd -m ann
    with_reader python3 tests/cluster first_hour || fail "the first hour is not as docs/tutorial/first-application.md says"
    clean_root_enter ls /usr/include/maroon/test.h /usr/share/doc/maroon/reference/c-api.md.gz >/dev/null || fail "what AGENTS.md names is not there"
    remove_reader
}

# The reader has no network, so ann's npm cache gets the packages of the template and of the page first, from this machine's registry.
fill_npm_cache() { # page
    cp -L "${NODE_EXTRA_CA_CERTS:-/etc/ssl/certs/ca-certificates.crt}" "$root/tmp/certificates.pem"
    chmod 644 "$root/tmp/certificates.pem"
    echo "registry=$(npm config get registry)" >"$root/home/ann/.npmrc"
    libraries=$(sed -n 's/^\$ .*npm install\(.*\)/\1/p' "docs/tutorial/$1" | tr ' ' '\n' | sed -n '/^[a-z@][^ ]*$/p' | xargs)
    clean_root_enter setpriv --reuid=ann --regid=ann --init-groups env HOME=/home/ann NODE_EXTRA_CA_CERTS=/tmp/certificates.pem \
        ${https_proxy:+"https_proxy=$https_proxy"} sh -ec "cd; maroonctl app new warm --lang ts; cd warm
            npm install --no-audit --no-fund $libraries; cd; rm -r warm" >"$work/npm.log" 2>&1 || {
        tail -n 20 "$work/npm.log" >&2
        fail "npm cannot fetch the packages for the TypeScript tutorial"
    }
    echo offline=true >>"$root/home/ann/.npmrc"
}

# Installs maroon-LANGUAGE, and follows docs/tutorial/LANGUAGE.md as a new user.
develop_in() { # language
    install "maroon-$1" "$work/maroon-$1"_*.deb
    clean_root_enter useradd -m ann
    if [ "$1" = typescript ]; then
        install_node
        fill_npm_cache "$1.md"
    fi
    with_reader python3 tests/cluster follow_tutorial "$1.md" || fail "the packages do not behave as docs/tutorial/$1.md says"
    [ "$1" != typescript ] || [ -z "$(find "$root/home/ann" -name '*-tcc.so' -size +1M)" ] || fail "the shipped engine is not used"
    remove_reader
}

# Builds and runs the programs of the client's guide. The root has no development package of DPDK or of any other library.
develop_client() {
    clean_root_enter useradd -m ann
    with_reader python3 tests/cluster follow_tutorial ../how-to/low-latency-client.md ||
        fail "the packages do not behave as docs/how-to/low-latency-client.md says"
    remove_reader
}

# The root with systemd as process 1: namespaces and a control group of its own, /sys for reading, devices that are none.
boot() {
    if [ ! -d /sys/fs/cgroup/systemd ]; then
        echo "package: no hierarchy of control groups (version 1) for a second systemd here; its part is left out"
        return
    fi
    clean_root_enter apt-get install -y -q --no-install-recommends systemd curl >"$work/systemd.log" 2>&1 || { tail "$work/systemd.log" >&2; fail "systemd does not install"; }
    sh -c 'for kind in /sys/fs/cgroup/systemd /sys/fs/cgroup/memory /sys/fs/cgroup/unified; do
            [ ! -d $kind ] || { mkdir -p "$kind/$0" && echo $$ >"$kind/$0/cgroup.procs"; }
        done; exec "$@"' "$net" \
        unshare --mount --uts --ipc --net --pid --cgroup --fork --kill-child --propagation private sh deploy/boot-root.sh "$root" >"$work/boot.log" 2>&1 &
    boot=$!
    for _ in $(seq 100); do
        one=$(pgrep -P "$boot" systemd || true)
        [ -n "$one" ] && [ "$(booted systemctl is-system-running 2>/dev/null)" = running ] && break
        sleep 0.2
    done
    [ "$(booted systemctl is-system-running)" = running ] || { cat "$work/boot.log" >&2; fail "systemd does not come up"; }
    booted systemctl start maroon-node maroon-gateway || { booted journalctl --no-pager -n 30 >&2; fail "the units do not start"; }
    booted systemctl status --no-pager -n 0 maroon-node
    for _ in $(seq 50); do
        answer=$(booted curl -sS -H 'content-type: application/json' -d '{"account":"1"}' localhost:5000/bank.v1.Bank/Balance || true)
        [ "$answer" = '{"balance":"100"}' ] && break
        sleep 0.2
    done
    echo "under systemd $(booted systemctl --version | head -n 1): $answer"
    [ "$answer" = '{"balance":"100"}' ] || fail "under systemd the balance is: $answer"
    reader_and_sink
    hang
    shared_cores
    booted systemctl stop maroon-gateway maroon-node
    [ "$(booted systemctl show --value -p Result maroon-node)" = success ] || fail "the node does not stop cleanly"
    kill -9 "$boot"
    wait "$boot" 2>/dev/null || true
    boot=
}
booted() { nsenter -t "$one" -m -u -i -n -p -C -r -w env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C "$@"; }

# The reader runs a query under its unit's restrictions. The root has no PostgreSQL, so the sink must keep retrying and report that.
reader_and_sink() {
    booted systemctl start maroon-reader maroon-sink || { booted journalctl --no-pager -n 30 >&2; fail "the reader and the sink do not start"; }
    for _ in $(seq 150); do
        rows=$(booted maroonctl sql --reader 127.0.0.1:5100 --format csv 'select 6 * 7 as n' 2>&1 | tail -n 1 || true)
        errors=$(booted curl -s 127.0.0.1:5200/metrics | sed -n 's/^maroon_sink_errors_total{source="postgres"} //p' || true)
        [ "$rows" = 42 ] && [ "${errors:-0}" -gt 1 ] && break
        sleep 0.2
    done
    [ "$rows" = 42 ] || { booted journalctl --no-pager -n 30 -u maroon-reader >&2; fail "under systemd the reader's query gives: $rows"; }
    [ "${errors:-0}" -gt 1 ] || { booted journalctl --no-pager -n 30 -u maroon-sink >&2; fail "under systemd the sink does not retry"; }
    booted systemctl stop maroon-sink maroon-reader
    for unit in maroon-reader maroon-sink; do
        [ "$(booted systemctl show --value -p Result "$unit")" = success ] || fail "$unit does not stop cleanly"
    done
    echo "under systemd the reader answers a query, and the sink waits for PostgreSQL"
}

# A thread of the dataplane is held still: the node withholds the watchdog, and systemd ends it and starts it again.
hang() {
    node=
    for pid in $(pgrep -x maroon-node); do
        [ "$(readlink "/proc/$pid/ns/pid")" != "$(readlink "/proc/$one/ns/pid")" ] || node=$pid
    done
    python3 - "$node" <<'HOLD'
import ctypes, os, pathlib, sys, time
SEIZE, INTERRUPT, ALL = 0x4206, 0x4207, 0x40000000
pid = int(sys.argv[1])
thread = next(int(p.name) for p in pathlib.Path(f"/proc/{pid}/task").iterdir() if (p / "comm").read_text() == "stage-0\n")
ptrace = ctypes.CDLL(None, use_errno=True).ptrace
if ptrace(SEIZE, thread, None, None) or ptrace(INTERRUPT, thread, None, None):
    sys.exit("ptrace is not possible here")
began = time.monotonic()
while pathlib.Path(f"/proc/{pid}").exists() and time.monotonic() < began + 30:
    try:
        os.waitpid(thread, ALL | os.WNOHANG)
    except ChildProcessError:
        break
    time.sleep(0.05)
print(f"a thread of the dataplane was held still: the node was ended after {time.monotonic() - began:.1f} s")
HOLD
    for _ in $(seq 100); do
        answer=$(booted curl -sS -m 5 -H 'content-type: application/json' -d '{"account":"1"}' localhost:5000/bank.v1.Bank/Balance || true)
        [ "$answer" = '{"balance":"100"}' ] && break
        sleep 0.2
    done
    restarts=$(booted systemctl show --value -p NRestarts maroon-node)
    echo "restarts by systemd: $restarts; then: $answer"
    booted journalctl --no-pager -u maroon-node | grep -E 'watchdog_withheld|Watchdog timeout' || fail "no word of the watchdog"
    [ "$restarts" = 1 ] && [ "$answer" = '{"balance":"100"}' ] || fail "the node did not come back"
}

# The drop-in for cores that are shared, put where its README says: both units start with it, at its weight.
shared_cores() {
    for unit in maroon-node maroon-gateway; do
        mkdir -p "$root/etc/systemd/system/$unit.service.d"
        cp "$root/usr/share/doc/maroon/systemd/shared-cores.conf" "$root/etc/systemd/system/$unit.service.d/"
    done
    booted systemctl daemon-reload
    booted systemctl restart maroon-node maroon-gateway || { booted journalctl --no-pager -n 30 >&2; fail "the units do not start with shared-cores.conf"; }
    for unit in maroon-node maroon-gateway; do
        nice=$(booted cut -d ' ' -f 19 "/proc/$(booted systemctl show --value -p MainPID "$unit")/stat")
        echo "with shared-cores.conf $unit runs at nice $nice"
        [ "$nice" = -15 ] || fail "$unit runs at nice $nice"
        rm -r "$root/etc/systemd/system/$unit.service.d"
    done
    booted systemctl daemon-reload
}

purge() {
    clean_root_enter apt-get purge -y -q maroon maroon-sink maroon-dev maroon-rust maroon-typescript libmaroon0 libmaroon-dev >"$work/purge.log" 2>&1 || { cat "$work/purge.log" >&2; fail "purge failed"; }
    left=$(find "$root" -xdev -name '*maroon*' -not -path '*/var/log/*' -not -path '*/var/cache/*' -not -path '*/run/*')
    [ -z "$left" ] || fail "after purge there are still: $left"
}

take_packages() { # directory; empty: builds them
    [ "$(id -u)" = 0 ] || fail "needs root: debootstrap and namespaces"
    if [ -n "$1" ]; then
        cp "$1"/*.deb "$work/"
    else
        build
    fi
}

take_released_package() { # directory; the package of the last release is built once, and kept in the cache
    commit=$(cd tests/cluster && python3 -B -c 'from lib import released; print(released.RELEASE)')
    kept=${XDG_CACHE_HOME:-$HOME/.cache}/maroon/packages-$commit-$suite
    if [ ! -d "$kept" ]; then
        mkdir "$work/released"
        git archive "$commit" | tar -x -C "$work/released"
        TRAIN=no TYPESCRIPT=no bash "$work/released/deploy/package.sh" build "$work/released/packages"
        mkdir -p "${kept%/*}"
        mv "$work/released/packages" "$kept"
    fi
    mkdir "$1"
    cp "$kept"/maroon_*.deb "$1"
}

case ${1:-} in
build)
    build
    mkdir -p "${2:-build-package}"
    cp "$work"/*.deb "${2:-build-package}/"
    ;;
production)
    take_packages "${2:-}"
    clean_root_make "$root" && clean_root_open "$root" || fail "no clean root"
    others="etcd-server caddy rsync systemd dbus openssh-server sudo prometheus" install "the servers' packages" \
        "$work"/maroon_*.deb "$work"/maroon-dev_*.deb "$work"/maroon-typescript_*.deb
    install_node
    clean_root_close
    mkdir "$root/opt/new"
    cp "$work"/maroon_*.deb "$root/opt/new"
    take_released_package "$root/opt/old"
    python3 -B tests/deploy/production.py --download
    unshare --mount --net --propagation private python3 -B tests/deploy/production.py "$root" "$net"
    ;;
test)
    take_packages "${2:-}"
    # The project has no mail address.
    lintian --allow-root --suppress-tags bogus-mail-host,bogus-mail-host-in-debian-changelog --fail-on error,warning "$work"/*.deb || fail "lintian complains"
    echo "package: a clean $suite"
    clean_root_make "$root" || fail "no clean root"
    clean_root_open "$root" || fail "no clean root"
    ip netns add "$net"
    nsenter --net="/run/netns/$net" ip link set lo up
    develop
    develop_in rust
    develop_in typescript
    install_packages
    develop_client
    try
    boot
    purge
    echo "package: ok"
    ;;
*) echo "usage: $0 build DIRECTORY | test [DIRECTORY] | production [DIRECTORY]" >&2; exit 2 ;;
esac
