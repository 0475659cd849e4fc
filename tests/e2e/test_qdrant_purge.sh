#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of qdrant_purge.py. Usage: test_qdrant_purge.sh [BUILD] [NAME...]
exec python3 -B "$(dirname "$0")/qdrant_purge.py" "${@:-build/test}"
