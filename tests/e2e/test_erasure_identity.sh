#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of erasure_identity.py. Usage: test_erasure_identity.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/erasure_identity.py" "${@:-build/test}"
