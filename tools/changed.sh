#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Lists the files that differ from a commit, and the new ones: changed.sh [COMMIT]
# The default is where the branch left its upstream. Without one, it is where this checkout stood a day ago, or when it
# was made, so that work which is already committed counts too.
set -eu
cd "$(dirname "$0")/.."
base=${1:-$(git merge-base HEAD '@{upstream}' 2>/dev/null || git rev-parse -q --verify 'HEAD@{1.day.ago}' 2>/dev/null ||
    echo HEAD)}
git diff --name-only --diff-filter=d "$base" --
git ls-files --others --exclude-standard
