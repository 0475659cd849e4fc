#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of policy_reports.py. Usage: test_policies_reports.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/policy_reports.py" "${@:-build/test}"
