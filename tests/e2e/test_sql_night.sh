#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of sql_night.py. Usage: test_sql_night.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/sql_night.py" "${@:-build/test}"
