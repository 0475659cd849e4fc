#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Changing the number of shards and of copies, with and without a front.
exec python3 "$(dirname "$0")/table_reshard.py" "$@"
