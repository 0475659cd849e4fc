#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of daemons.py. Usage: test_daemons.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/daemons.py" "${@:-build/test}"
