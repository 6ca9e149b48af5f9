#!/bin/sh
# Prints the commit of this source tree, for --version. A copy without git history may name it in the file .commit.
cd "$(dirname "$0")/../.." || exit 1
if [ -e .git ]; then
    git -c safe.directory='*' describe --always --dirty --exclude='*' --abbrev=8 2>/dev/null || echo unknown
else
    cat .commit 2>/dev/null || echo unknown
fi
