#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of sql_mask.py. Usage: test_sql_mask.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/sql_mask.py" "${@:-build/test}"
