#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of policies.py. Usage: test_policies.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/policies.py" "${@:-build/test}"
