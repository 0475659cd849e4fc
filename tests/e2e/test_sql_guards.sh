#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of sql_guards.py. Usage: test_sql_guards.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/sql_guards.py" "${@:-build/test}"
