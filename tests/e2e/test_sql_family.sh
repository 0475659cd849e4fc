#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The purge with children; the cases are in tests/family. Usage: test_sql_family.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/../family/cases.py" "${@:-build/test}"
