#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of export_readers.py. Usage: test_export_readers.sh [BUILD] [--long] [NAME...]
set -eu
here=$(dirname "$0")
reason=$("$here/../support/conda.sh" bin duckdb) && DUCKDB=$reason/duckdb && reason=
command -v npm >/dev/null || reason="npm is not installed"
if [ -n "$reason" ]; then
    printf 'SKIP exports read by DuckDB and hyparquet: %s\n0 passed, 0 failed, 1 skipped\n' "$reason"
    exit 0
fi
(cd "$here/parquet" && npm ci --loglevel=error --ignore-scripts --no-audit --no-fund --prefer-offline)
export DUCKDB
exec python3 "$here/export_readers.py" "${@:-build/test}"
