#!/bin/sh
# Installs the S3 server for tests, s3rver of the lock file, into a directory, once, with npm.
#   install.sh DIRECTORY [OTHER]
# OTHER: a directory with another package.json and lock file.
# Exit status 77: there is no node or npm here, or the package cannot be installed now. A failure is remembered for an hour in
# DIRECTORY/failed, so that each test is skipped at once; tests/run.sh removes that file, and so may you.
# STORE_INSTALL_S limits the installation; the default is well below the timeout of any test that waits for it.
set -eu
here=${2:-$(cd "$(dirname "$0")" && pwd)}
directory=$1
limit_s=${STORE_INSTALL_S:-75}
command -v node >/dev/null && command -v npm >/dev/null || { echo "store: no node or npm here" >&2; exit 77; }
mkdir -p "$directory"
exec 9>"$directory/lock"
flock 9
cmp -s "$here/package-lock.json" "$directory/installed" && exit 0
if [ -z "$(find "$directory" -maxdepth 1 -name failed -mmin -60)" ]; then
    cp "$here/package.json" "$here/package-lock.json" "$directory/"
    if timeout -k 5 "$limit_s" npm ci --prefix "$directory" --ignore-scripts --no-audit --no-fund --loglevel=error \
        --fetch-retries=1 --fetch-retry-mintimeout=1000 --fetch-retry-maxtimeout=1000 >"$directory/log" 2>&1 9>&-; then
        cp "$here/package-lock.json" "$directory/installed"
        rm -f "$directory/failed"
        exit 0
    else
        case $? in
        124 | 137) echo "timed out after $limit_s s" ;;
        *) grep -m 1 ' code ' "$directory/log" || echo "see $directory/log" ;;
        esac >"$directory/failed"
    fi
fi
tail -n 5 "$directory/log" >&2
echo "store: npm could not install ${2:+what }${2:-s3rver}${2:+ names} ($(cat "$directory/failed")); remove $directory/failed to retry" >&2
exit 77
