#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of redis_archive.py. Usage: test_redis_archive.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/redis_archive.py" "${@:-build/test}"
