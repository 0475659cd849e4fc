#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Lists the files that differ from a commit, and the new ones: changed.sh [COMMIT]
# The default is where the branch left its upstream. Without one, it is where this checkout stood a day ago, or when it
# was made, so that work which is already committed counts too. If nothing differs from that, as in a fresh clone,
# the last four hours of commits count. If the history is shorter than that, every file does.
set -eu
cd "$(dirname "$0")/.."
base=${1:-$(git merge-base HEAD '@{upstream}' 2>/dev/null || git rev-parse -q --verify 'HEAD@{1.day.ago}' 2>/dev/null ||
    echo HEAD)}
if [ -z "${1:-}" ] && git diff --quiet "$base" --; then
    base=$(git rev-list -1 --min-age=$(($(git log -1 --format=%ct) - 4 * 3600)) HEAD)
    base=${base:-$(git hash-object -t tree /dev/null)}
fi
git diff --name-only --diff-filter=d "$base" --
git ls-files --others --exclude-standard
