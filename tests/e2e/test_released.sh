#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# What was released keeps working: its data folders and its interfaces (../released/README.md).
#   test_released.sh BUILD [--long | PREFIX...]
set -u
build=${1:-build/test}
[ $# -eq 0 ] || shift
exec python3 "$(dirname "$0")/../released/released.py" check "$build/drover" "$@"
