#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of ages_sql.py. Usage: test_ages_sql.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/ages_sql.py" "${@:-build/test}"
