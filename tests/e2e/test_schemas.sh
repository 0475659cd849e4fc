#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of schemas.py. Usage: test_schemas.sh [BUILD] [NAME...]
exec python3 -B "$(dirname "$0")/schemas.py" "${@:-build/test}"
