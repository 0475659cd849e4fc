#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of shared_state.py. Usage: test_shared_state.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/shared_state.py" "${@:-build/test}"
