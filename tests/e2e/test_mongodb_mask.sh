#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of mongodb_mask.py. Usage: test_mongodb_mask.sh [BUILD] [PATTERN]
exec python3 -B "$(dirname "$0")/mongodb_mask.py" "${@:-build/test}"
