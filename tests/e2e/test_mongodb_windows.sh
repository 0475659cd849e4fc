#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Filters on large collections and unusual indexes. Usage: test_mongodb_windows.sh [BUILD [PATTERN]]
exec python3 -B "$(dirname "$0")/mongodb_windows.py" "$@"
