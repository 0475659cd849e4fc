#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of sql_indexes.py. Usage: test_sql_indexes.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/sql_indexes.py" "${@:-build/test}"
