#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Reading and restoring archived documents. Usage: test_mongodb_archive.sh [BUILD [PATTERN]]
exec python3 -B "$(dirname "$0")/mongodb_archive.py" "$@"
