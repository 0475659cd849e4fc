#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# A rolling drop while commands fail and chunks move. Usage: test_mongodb_faults.sh [BUILD [PATTERN]]
exec python3 -B "$(dirname "$0")/mongodb_faults.py" "$@"
