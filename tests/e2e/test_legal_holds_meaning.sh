#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of legal_holds_meaning.py. Usage: test_legal_holds_meaning.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/legal_holds_meaning.py" "${@:-build/test}"
