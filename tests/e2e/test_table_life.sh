#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Sharded tables over their life: other data folders, dead nodes, new columns, fronts.
exec python3 "$(dirname "$0")/table_life.py" "$@"
