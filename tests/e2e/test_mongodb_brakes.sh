#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# A rolling drop waits while a shard is in trouble. Usage: test_mongodb_brakes.sh [BUILD [PATTERN]]
exec python3 -B "$(dirname "$0")/mongodb_brakes.py" "$@"
