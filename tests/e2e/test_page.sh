#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The web page in a real Chromium, and notifications: test_page.sh BUILD_DIR [--screenshots DIR]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
(cd "$here/page" && npm ci --loglevel=error --ignore-scripts --no-audit --no-fund --prefer-offline)
node "$here/page/archive.js" "$@"
node "$here/page/policies.js" "$@"
node "$here/page/overview.js" "$@"
exec node "$here/page/journeys.js" "$@"
