#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of sql_move.py. Usage: test_sql_move.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/sql_move.py" "${@:-build/test}"
