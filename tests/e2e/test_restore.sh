#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of archive_restore.py. Usage: test_restore.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/archive_restore.py" "${@:-build/test}"
