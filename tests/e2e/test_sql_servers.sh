#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of sql_servers.py. Usage: test_sql_servers.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/sql_servers.py" "${@:-build/test}"
