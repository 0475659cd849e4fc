#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of look.py. Usage: test_look.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/look.py" "${@:-build/test}"
