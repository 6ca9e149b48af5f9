#!/bin/sh
# Prints the directory that holds the QuickJS sources, and downloads them first if they are not cached.
#   fetch-quickjs.sh CACHE_DIR
# The sources come from the distribution's archive, through the mirror and keyring that this machine's
# apt uses. The system's package lists stay untouched. QUICKJS_SOURCE=DIR names sources from elsewhere.
set -eu

oldest=2025-04-26
cache=$1

fail() {
    echo "make typescript: $1; unpack QuickJS $oldest yourself and set QUICKJS_SOURCE=DIR" >&2
    exit 1
}

download() {
    command -v apt-get >/dev/null || fail "this system has no apt-get to fetch QuickJS with"
    case $(. /etc/os-release && echo "$ID ${ID_LIKE:-}") in
    *ubuntu*) origin=Ubuntu suite=resolute component=universe keyring=ubuntu-archive-keyring ;;
    *) origin=Debian suite=trixie component=main keyring=debian-archive-keyring ;;
    esac
    # shellcheck disable=SC2016 # apt's own variables
    mirror=$(apt-get indextargets --format '$(RELEASE) $(REPO_URI)' "Origin: $origin" |
        awk '$1 !~ /-security$/ { print $2; exit }')
    [ -n "$mirror" ] || fail "apt knows no $origin mirror (run apt-get update)"

    work=$(mktemp -d "$cache/download.XXXXXX")
    trap 'rm -rf "$work"' EXIT
    mkdir -p "$work/lists/partial" "$work/parts" "$work/source"
    echo "deb-src [signed-by=/usr/share/keyrings/$keyring.gpg] $mirror $suite $component" >"$work/sources.list"
    private_apt() {
        apt-get -qq -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts="$work/parts" \
            -o Dir::State::Lists="$work/lists" -o Dir::Cache="$work" -o Dir::State::Status=/dev/null \
            -o APT::Sandbox::User="$(id -un)" "$@" >&2
    }
    echo "make typescript: fetching QuickJS from $origin $suite" >&2
    (cd "$work" && private_apt update && private_apt source --download-only quickjs) ||
        fail "cannot fetch the source package quickjs of $origin $suite"
    tar -xf "$work"/quickjs_*.orig.tar.* -C "$work/source" --strip-components=1 --no-same-owner
    mv "$work/source" "$source"
}

source=${QUICKJS_SOURCE:-$cache/source}
[ -n "${QUICKJS_SOURCE:-}" ] || [ -d "$source" ] || download
{ [ -f "$source/quickjs.c" ] && [ -f "$source/VERSION" ]; } || fail "$source does not hold the QuickJS sources"
version=$(cat "$source/VERSION")
[ "$(printf '%s\n' "$oldest" "$version" | sort | head -n 1)" = "$oldest" ] ||
    fail "$source holds QuickJS $version, which is too old"
cd "$source" && pwd
