#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of subject_sql.py. Usage: test_subject_sql.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/subject_sql.py" "${@:-build/test}"
