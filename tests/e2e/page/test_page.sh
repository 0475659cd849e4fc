#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: npm
# The web page in a real Chromium, and notifications: test_page.sh BUILD_DIR [--screenshots DIR]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
(cd "$here" && npm ci --loglevel=error --ignore-scripts --no-audit --no-fund --prefer-offline)
node "$here/archive.js" "$@"
node "$here/policies.js" "$@"
node "$here/overview.js" "$@"
node "$here/job.js" "$@"
node "$here/lists.js" "$@"
exec node "$here/journeys.js" "$@"
