#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of s3_purge.py. Usage: test_s3_purge.sh [BUILD] [NAME...]
exec python3 -B "$(dirname "$0")/s3_purge.py" "${@:-build/test}"
