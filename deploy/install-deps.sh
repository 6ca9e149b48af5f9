#!/bin/sh
# Installs the Debian or Ubuntu packages that maroon needs, and only those that are missing. toolchain.sh then adds GCC and Node.js.
#   install-deps.sh run    to build and run a node and a gateway
#   install-deps.sh develop  the same, and the compiler for applications
#   install-deps.sh demo   the same, and etcd, whose service stays off, also after a reboot
#   install-deps.sh test   the same, and what the tests need (default)
#   install-deps.sh engine  the same as run, and what builds the TypeScript engine
#   install-deps.sh typescript  what builds the TypeScript engine, and Node.js
#   install-deps.sh rust   the distribution's Rust toolchain, with the WebAssembly target (see rust.sh)
#   install-deps.sh browser  Chromium, for one of the long tests
#   install-deps.sh servers  PostgreSQL, PgBouncer, Prometheus, nginx and HAProxy, for the long tests; their services stay off, also after a reboot
#   install-deps.sh package  what builds run, and what makes and tries the Debian package
#   install-deps.sh compose  what docker-compose.yml, its images and the drills on it need
#   install-deps.sh kubernetes  the container runtime and image builder for `make test-kubernetes`; their services stay off, also after a reboot
#   install-deps.sh peers  the databases that `make bench-peers` measures beside maroon; their services stay off, also after a reboot
#   install-deps.sh arm64  the cross compiler for `make test-arm64`
# For the tests on emulated cards `test` also unpacks a kernel into /var/cache/maroon/kernel (27 MB to fetch, Debian on amd64). It is
# not installed: this machine would boot it the next time. Where it cannot be had those tests are skipped.
# Silent, fast and offline when nothing is missing. Uses sudo only when something is. Starts no service.
set -eu

run_packages="gcc tcc libc6-dev make meson ninja-build pkg-config python3 curl ca-certificates
  libdpdk-dev libnuma-dev libbsd-dev libsodium-dev liburing-dev
  libprotobuf-c-dev protobuf-c-compiler protobuf-compiler libprotobuf-dev tzdata
  libcurl4-openssl-dev libjansson-dev libmicrohttpd-dev libwslay-dev libmimalloc-dev libexpat1-dev libmd-dev libzstd-dev
  libnghttp2-dev libgnutls28-dev zlib1g-dev libcjose-dev libcsv-dev libsqlite3-dev libsystemd-dev"
[ "$(uname -m)" != x86_64 ] || run_packages="$run_packages libipsec-mb-dev"
develop_packages="clang lld"
test_packages="$develop_packages wabt libclang-rt-22-dev llvm-22 clang-format-22 clang-tidy-22 clang-tools-22 libcmocka-dev valgrind jq util-linux procps
  etcd-server etcd-client iproute2 socat nftables ethtool openssl nghttp2-client tinyproxy-bin systemd dbus
  debootstrap flake8 mypy shellcheck ccache kmod libpq-dev tmux fish zsh"
kernel_package= kernel=/var/cache/maroon/kernel
if [ "$(uname -m)" = x86_64 ]; then
    test_packages="$test_packages qemu-system-x86"
    ! grep -qx ID=debian /etc/os-release || kernel_package=linux-image-cloud-amd64
fi
engine_packages="$develop_packages wasi-libc libclang-rt-dev-wasm32 libc++-dev-wasm32 python3 tzdata xz-utils util-linux ca-certificates"
rust_packages="cargo rustc libstd-rust-dev-wasm32 rust-clippy rustfmt lld gcc libc6-dev protobuf-compiler libprotobuf-dev"
compose_packages="docker.io docker-compose debootstrap iptables python3 curl jq iproute2 nftables util-linux procps"
kubernetes_packages="containerd runc containernetworking-plugins podman debootstrap etcd-server etcd-client
  iptables conntrack iproute2 util-linux busybox-static openssl curl python3"

peer_packages="redis-server postgresql"

package_packages="$engine_packages libpq-dev build-essential debhelper dpkg-dev fakeroot lintian debootstrap util-linux iproute2 procps"

case "${1:-test}" in
run) packages=$run_packages ;;
develop) packages="$run_packages $develop_packages" ;;
demo) packages="$run_packages $develop_packages etcd-server iproute2 socat util-linux" ;;
package) packages="$run_packages $package_packages" ;;
test) packages="$run_packages $test_packages $engine_packages $rust_packages" ;;
rust) packages=$rust_packages ;;
engine) packages="$run_packages $engine_packages" ;;
typescript) packages=$engine_packages ;;
browser) packages=chromium ;;
servers) packages="postgresql pgbouncer prometheus nginx haproxy" ;;
peers) packages=$peer_packages ;;
arm64) packages="gcc-aarch64-linux-gnu libc6-dev-arm64-cross" ;;
kubernetes) packages=$kubernetes_packages ;;
compose)
    packages=$compose_packages
    if ! dpkg-query -W docker.io >/dev/null 2>&1 && docker info >/dev/null 2>&1; then # another Docker serves as well
        packages=$(echo $packages | sed 's/docker.io//')
        ! docker compose version >/dev/null 2>&1 || packages=$(echo $packages | sed 's/docker-compose//')
    fi
    ;;
*) echo "usage: $0 run|develop|demo|test|rust|engine|typescript|browser|servers|package|compose|kubernetes|peers|arm64" >&2; exit 2 ;;
esac
# The packages may need sudo, but the toolchain belongs to the user.
if [ "${2:-}" != --packages ]; then
    sh "$0" "${1:-test}" --packages
    case ${1:-test} in
    run | develop | demo | package | engine) tools=gcc ;;
    test) tools="gcc node" ;;
    typescript) tools=node ;;
    arm64) tools=arm64 ;;
    *) tools= ;;
    esac
    exec sh "$(dirname "$0")/toolchain.sh" $tools
fi
[ "${1:-test}" = test ] && [ ! -e "$kernel/complete" ] || kernel_package=

if ! command -v dpkg-query >/dev/null; then
    echo "install-deps: this is not Debian or Ubuntu; install what these packages hold, then go on: $(echo $packages)" >&2
    exit 1
fi

installed=$(dpkg-query -W -f='${db:Status-Status} ${binary:Package} ${Provides}\n' | sed -n 's/^installed //p' | tr ' ,' '\n\n' | sed 's/:.*//' | sort -u)
missing=
for package in $packages; do
    printf '%s\n' "$installed" | grep -qxF "$package" || missing="$missing $package"
done
[ -n "$missing$kernel_package" ] || exit 0
echo "install-deps: missing:$missing${kernel_package:+ a kernel for the tests on emulated cards}"

if [ "$(id -u)" != 0 ]; then
    if ! command -v sudo >/dev/null; then
        [ -n "$missing" ] || exit 0 # those tests are skipped
        echo "install-deps: not root and no sudo; as root run: apt-get install$missing" >&2
        exit 1
    fi
    exec sudo -- sh "$0" "${1:-test}" --packages
fi

# A package must not start its service here (etcd-server would): the packaging scripts ask policy-rc.d.
guard=/usr/sbin/policy-rc.d
if [ ! -e "$guard" ]; then
    trap 'rm -f "$guard"' EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM
    printf '#!/bin/sh\nexit 101\n' >"$guard"
    chmod 755 "$guard"
fi

export DEBIAN_FRONTEND=noninteractive
install() { apt-get install -y -q --no-install-recommends $missing </dev/null; }

known=$(apt-cache show --no-all-versions $missing $kernel_package 2>/dev/null | sed -n 's/^Package: //p' | sort -u | wc -l)
[ "$known" = "$(echo $missing $kernel_package | wc -w)" ] || apt-get update -q
if [ -n "$missing" ] && ! install; then # the lists may be older than the archive
    apt-get update -q
    install
fi
for package in $missing; do
    case $package in
    redis-server | postgresql | pgbouncer | prometheus | haproxy | containerd) # each has a service of the same name
        ! command -v systemctl >/dev/null || systemctl disable --quiet "$package" || echo "install-deps: $package may start with the machine" >&2
        ;;
    etcd-server)
        ! command -v systemctl >/dev/null || systemctl disable --quiet etcd || echo "install-deps: etcd may start with the machine" >&2
        ;;
    podman)
        ! command -v systemctl >/dev/null ||
            systemctl disable --quiet podman.service podman.socket podman-restart.service podman-auto-update.service podman-auto-update.timer ||
            echo "install-deps: $package may start with the machine" >&2
        ;;
    esac
done

unpack_kernel() ( # the package named is empty and depends on the newest
    set -e
    rm -rf "$kernel"
    mkdir -p "$kernel"
    cd "$kernel"
    newest=$(apt-cache depends "$kernel_package" | sed -n 's/.*Depends: \(linux-image-.*\)/\1/p' | head -n 1)
    apt-get download -q -o APT::Sandbox::User=root "$newest"
    dpkg-deb -x linux-image-*.deb .
    [ -d lib ] || mv usr/lib . # since Debian 13 the modules are below /usr
    rm -r linux-image-*.deb usr
    depmod -b . "$(ls lib/modules)"
    touch complete
)
if [ -n "$kernel_package" ]; then # not in a condition: there `set -e` would be off
    set +e
    unpack_kernel
    [ $? = 0 ] || echo "install-deps: no kernel: tests on emulated cards will be skipped" >&2
fi
