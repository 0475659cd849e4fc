#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# `sql.purge` and `tokenserver purge` while the way to the database loses requests and answers, on
# MariaDB and PostgreSQL. The cases stand in sql_proxy.py. Usage: test_sql_proxy.sh [BUILD [--long]]
# With --long they also run on MySQL.
set -u
build=$(cd "${1:-build/test}" && pwd)
here=$(cd "$(dirname "$0")" && pwd)
top=$(mktemp -d)
trap 'rm -rf "$top"' EXIT
kinds="mariadb postgres" skipped=0
if [ "${2:-}" = --long ]; then
    if why=$("$here/../support/sql_server.sh" check mysql); then
        kinds="$kinds mysql"
    else
        echo "SKIP MySQL: $why"
        skipped=1
    fi
fi
for kind in $kinds; do
    python3 "$here/sql_proxy.py" "$build" "$kind" >"$top/$kind" 2>&1 &
done
wait
cat "$top"/*
sed -n 's/^[a-z]*: \([0-9]*\) passed, \([0-9]*\) failed$/\1 \2/p' "$top"/* |
    awk -v kinds="$kinds" -v skipped="$skipped" '{ p += $1; f += $2 } END {
        printf "%d passed, %d failed, %d skipped\n", p, f, skipped; exit !(NR == split(kinds, all) && p > 0 && f == 0) }'
