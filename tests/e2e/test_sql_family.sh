#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The purge with children on all three databases; the cases are in tests/family.
# Usage: test_sql_family.sh [BUILD] [--long]
set -u
build=$(cd "${1:-build/test}" && pwd)
{
    for kind in mariadb postgres sqlite; do
        python3 "$(dirname "$0")/../family/cases.py" "$build/drover" "$kind" ${2:+"$2"} 2>&1 &
    done
    wait
} | awk '{ print } /^[a-z]+: [0-9]+ passed, [0-9]+ failed$/ { n++; p += $2; f += $4 }
    END { printf "%d passed, %d failed\n", p, f + 3 - n; exit !(n == 3 && f == 0) }'
