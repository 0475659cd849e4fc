#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of archive_outcomes.py. Usage: test_archive_outcomes.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/archive_outcomes.py" "${@:-build/test}"
