#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# A week in production: the same cron line every night while an application writes.
# Usage: test_week.sh [BUILD] [STORE...]
exec python3 -B "$(dirname "$0")/../live/week.py" "$@"
