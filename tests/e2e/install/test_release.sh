#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only no-build network
# `make release` works, and what it makes passes release_cases.sh (`make soak`).
set -eu
project=$(cd "$(dirname "$0")/../../.." && pwd)
. "$project/tests/support/debian_root.sh"
command -v micromamba >/dev/null || skip_all "micromamba is not on PATH"
why=$("$project/packaging/emulate.py" true 2>&1) || skip_all "$why"
make -C "$project" release
exec "$project/packaging/emulate.py" "$project/tests/e2e/install/release_cases.sh" "$project/build/release"
