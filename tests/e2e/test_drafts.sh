#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of drafts.py. Usage: test_drafts.sh [BUILD] [NAME...]
exec python3 -B "$(dirname "$0")/drafts.py" "${@:-build/test}"
