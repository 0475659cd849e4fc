#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of qdrant_promote.py. Usage: test_qdrant_promote.sh [BUILD] [NAME...]
exec python3 -B "$(dirname "$0")/qdrant_promote.py" "${@:-build/test}"
