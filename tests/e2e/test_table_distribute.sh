#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# A table that is in use is sharded, and gathered again.
exec python3 "$(dirname "$0")/table_distribute.py" "$@"
