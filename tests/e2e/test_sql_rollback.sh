#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of sql_rollback.py. Usage: test_sql_rollback.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/sql_rollback.py" "${@:-build/test}"
