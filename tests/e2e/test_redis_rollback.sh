#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of redis_rollback.py. Usage: test_redis_rollback.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/redis_rollback.py" "${@:-build/test}"
