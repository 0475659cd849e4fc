#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of sql_selection.py. Usage: test_sql_selection.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/sql_selection.py" "${@:-build/test}"
