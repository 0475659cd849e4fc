#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Rollbacks after MongoDB has changed. Usage: test_mongodb_rollback.sh [BUILD [PATTERN]]
exec python3 -B "$(dirname "$0")/mongodb_rollback.py" "$@"
