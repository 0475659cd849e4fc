#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of legal_holds_mongodb.py. Usage: test_legal_holds_mongodb.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/legal_holds_mongodb.py" "${@:-build/test}"
