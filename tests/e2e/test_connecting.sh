#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of connecting.py. Usage: test_connecting.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/connecting.py" "${@:-build/test}"
