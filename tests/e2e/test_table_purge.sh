#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of table_purge.py. Usage: test_table_purge.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/table_purge.py" "${@:-build/test}"
