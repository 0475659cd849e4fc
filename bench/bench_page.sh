#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# What it costs to watch a large drop on the web page: bench_page.sh BUILD [STEPS] [SECONDS]
set -eu
here=$(cd "$(dirname "$0")" && pwd)
(cd "$here/../tests/e2e/page" && npm ci --loglevel=error --ignore-scripts --no-audit --no-fund --prefer-offline >/dev/null)
exec node "$here/bench_page.mjs" "$1" "${2:-1000000}" "${3:-10}"
