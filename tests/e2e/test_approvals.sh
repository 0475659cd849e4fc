#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of approvals.py. Usage: test_approvals.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/approvals.py" "${@:-build/test}"
