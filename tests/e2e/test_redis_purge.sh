#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of redis_purge.py. Usage: test_redis_purge.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/redis_purge.py" "${@:-build/test}"
