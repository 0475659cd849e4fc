#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# What was released keeps working: its data folders and its interfaces (../released/README.md).
set -u
exec python3 "$(dirname "$0")/../released/released.py" check "${1:-build/test}/drover"
