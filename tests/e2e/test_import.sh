#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of archive_import.py. Usage: test_import.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/archive_import.py" "${@:-build/test}"
