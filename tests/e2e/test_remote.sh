#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Commands with --server. Usage: test_remote.sh BUILD [NAME...]
exec python3 -B "$(dirname "$0")/remote.py" "$@"
