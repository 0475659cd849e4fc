#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of sql_partitions.py. Usage: test_sql_partitions.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/sql_partitions.py" "${@:-build/test}"
