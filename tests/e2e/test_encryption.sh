#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of encryption.py. Usage: test_encryption.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/encryption.py" "${@:-build/test}"
