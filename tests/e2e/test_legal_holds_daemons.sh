#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of legal_holds_daemons.py. Usage: test_legal_holds_daemons.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/legal_holds_daemons.py" "${@:-build/test}"
