#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of mongodb_purge.py. Usage: test_mongodb_purge.sh [BUILD] [--long] [PATTERN]
exec python3 -B "$(dirname "$0")/mongodb_purge.py" "${@:-build/test}"
