#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The ban on store names learns a new store from its description, and spares lines 1 and 2.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

mkdir -p "$dir/src/adapters/new/description" "$dir/src/engine"
echo '.name = "acme", .url = {"acme acmes"}' >"$dir/src/adapters/new/description/description.c"
echo 'const struct dr_store_description dr_zenith_description = MACRO(zenith);' \
    >>"$dir/src/adapters/new/description/description.c"
printf '%s\n' '/* acme */' '"ask Acme"' '"other acme"' 'is_acme' '"acmes://"' DR_ACME is_zenith >"$dir/src/engine/a.c"
lines=$("$here/check_store_names.py" "$dir/src" 2>&1 | cut -d: -f2 | xargs)
if [ "$lines" != "3 4 5 6 7" ]; then
    echo "check_store_names_test: expected store names in lines 3 to 7, got \"$lines\"" >&2
    exit 1
fi
