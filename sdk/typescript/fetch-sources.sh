#!/bin/sh
# Downloads those of the engine's libraries that are not cached, and prints the directory of QuickJS.
#   fetch-sources.sh CACHE_DIR
# CACHE_DIR then has source (QuickJS), ada, libmd and cldr. They come from the distribution's archive, through the
# mirror and keyring that this machine's apt uses. The system's package lists stay untouched.
# QUICKJS_SOURCE=DIR names QuickJS from elsewhere.
set -eu

oldest=2025-04-26
cache=$1
source=${QUICKJS_SOURCE:-$cache/source}
work=

fail() {
    echo "make typescript: $1; to provide the sources yourself, see sdk/typescript/README.md" >&2
    exit 1
}

private_apt() {
    apt-get -qq -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts="$work/parts" \
        -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work" -o Dir::Cache::pkgcache=pkgcache.bin \
        -o Dir::State::Status=/dev/null -o Acquire::Languages=none -o APT::Sandbox::User="$(id -un)" "$@" >&2
}

read_archive() {
    command -v apt-get >/dev/null || fail "this system has no apt-get to fetch the engine's libraries with"
    case $(. /etc/os-release && echo "$ID ${ID_LIKE:-}") in
    *ubuntu*) origin=Ubuntu suite=resolute components="main universe" keyring=ubuntu-archive-keyring ;;
    *) origin=Debian suite=trixie components=main keyring=debian-archive-keyring ;;
    esac
    # shellcheck disable=SC2016 # apt's own variables
    mirror=$(apt-get indextargets --format '$(RELEASE) $(REPO_URI)' "Origin: $origin" |
        awk '$1 !~ /-security$/ { print $2; exit }')
    [ -n "$mirror" ] || fail "apt knows no $origin mirror (run apt-get update)"

    work=$(mktemp -d "$cache/download.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    mkdir -p "$work/lists/partial" "$work/parts"
    for kind in deb deb-src; do
        echo "$kind [signed-by=/usr/share/keyrings/$keyring.gpg] $mirror $suite $components"
    done >"$work/sources.list"
    echo "make typescript: fetching the engine's libraries from $origin $suite" >&2
    private_apt update || fail "cannot read the package lists of $origin $suite"
}

download() { # arguments of apt-get
    [ -n "$work" ] || read_archive
    (cd "$work" && private_apt "$@") || fail "\`apt-get $*\` fails for $origin $suite"
    mkdir "$work/unpacked"
}

unpack_source() { # directory, source package, its archive's suffix
    [ ! -d "$1" ] || return 0
    download source --download-only --only-source "$2"
    tar -xf "$work/$2"_*."$3".tar.?z -C "$work/unpacked" --strip-components=1 --no-same-owner
    mv "$work/unpacked" "$1"
}

[ -n "${QUICKJS_SOURCE:-}" ] || unpack_source "$source" quickjs orig
unpack_source "$cache/ada" nodejs orig-ada
unpack_source "$cache/libmd" libmd orig
if [ ! -d "$cache/cldr" ]; then
    download download unicode-cldr-core
    dpkg-deb --fsys-tarfile "$work"/unicode-cldr-core_*.deb |
        tar -x -C "$work/unpacked" --transform 's|.*/||' --wildcards '*/allkeys_CLDR.txt' '*/FractionalUCA.txt' '*/copyright'
    mv "$work/unpacked" "$cache/cldr"
fi

{ [ -f "$source/quickjs.c" ] && [ -f "$source/VERSION" ]; } || fail "$source does not hold the QuickJS sources"
version=$(cat "$source/VERSION")
[ "$(printf '%s\n' "$oldest" "$version" | sort | head -n 1)" = "$oldest" ] ||
    fail "$source holds QuickJS $version, which is older than $oldest"
cd "$source" && pwd
