#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of erasure_final.py. Usage: test_erasure_final.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/erasure_final.py" "${@:-build/test}"
