#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of named_stores.py. Usage: test_named_stores.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/named_stores.py" "${@:-build/test}"
