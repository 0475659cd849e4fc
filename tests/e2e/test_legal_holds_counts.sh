#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of legal_holds_counts.py. Usage: test_legal_holds_counts.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/legal_holds_counts.py" "${@:-build/test}"
