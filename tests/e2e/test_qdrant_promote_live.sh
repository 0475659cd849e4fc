#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of qdrant_promote_live.py. Usage: test_qdrant_promote_live.sh [BUILD] [NAME...]
exec python3 -B "$(dirname "$0")/qdrant_promote_live.py" "${@:-build/test}"
