#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the case of drafts.py that needs MongoDB. Usage: test_mongodb_drafts.sh [BUILD]
exec python3 -B "$(dirname "$0")/drafts.py" "${1:-build/test}" mongodb
