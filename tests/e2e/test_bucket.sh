#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of bucket.py. Usage: test_bucket.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/bucket.py" "${@:-build/test}"
