#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The check of paths finds a missing file or folder in each form that tools use, and spares lines 1 to 3.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
tool=$(mktemp)
trap 'rm -f "$tool"' EXIT

cat >"$tool" <<'TOOL'
tools/check.sh and src/base/*.c, as in tests/README.md.
FILENAME ~ /^src\/(base|engine\/plan)\//
"raft/(node|wire)" $folder/src/gone
tools/gone.sh
FILENAME ~ /^src\/(base|gone)\//
"raft/(node|gone)|collections/(peer|points)/"
src/gone/*.c
TOOL
lines=$("$here/check_paths.py" "$tool" 2>&1 | cut -d: -f2 | xargs)
if [ "$lines" != "4 5 6 7" ]; then
    echo "check_paths_test: expected missing paths in lines 4 to 7, got \"$lines\"" >&2
    exit 1
fi
