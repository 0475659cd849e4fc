#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of qdrant_reshard.py. Usage: test_qdrant_reshard.sh [BUILD] [NAME...]
exec python3 -B "$(dirname "$0")/qdrant_reshard.py" "${@:-build/test}"
