#!/bin/sh
# A QEMU that has the card igb, where the installed one is older (Debian 12's): 13 MB from the backports of the mirror that this machine
# uses, unpacked into ~/.cache/maroon/qemu (MAROON_CACHE). Nothing is installed, and it needs no root rights. Status 1: there is none.
set -e
! qemu-system-x86_64 -device igb,help 2>/dev/null | grep -q options || exit 0
directory=${MAROON_CACHE:-$HOME/.cache/maroon}/qemu
[ ! -e "$directory/complete" ] || exit 0
# shellcheck disable=SC2016,SC2046 # apt's own variables, which yield two words
set -- $(apt-get indextargets --format '$(REPO_URI) $(CODENAME)' 'Created-By: Packages' 2>/dev/null | head -n 1)
[ $# = 2 ] || { echo "emulator: no apt here that knows a mirror" >&2; exit 1; }
rm -rf "$directory"
mkdir -p "$directory/lists/partial" "$directory/cache/archives/partial"
cd "$directory"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $1 $2-backports main" >list
cat >conf <<END
Dir::Etc::sourcelist "$directory/list";
Dir::Etc::sourceparts "-";
Dir::State::lists "$directory/lists";
Dir::Cache "$directory/cache";
APT::Sandbox::User "root";
END
export APT_CONFIG="$directory/conf"
apt-get update -qq
apt-get download -qq qemu-system-x86 qemu-system-common qemu-system-data
for package in *.deb; do dpkg-deb -x "$package" .; done
rm -rf -- *.deb list conf lists cache
! ldd usr/bin/qemu-system-x86_64 | grep -q 'not found' || { echo "emulator: a library is missing" >&2; exit 1; }
touch complete
