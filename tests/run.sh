#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Builds and runs tests: tests/run.sh [quick|core|all|soak|coverage] [--list] [PATTERN...]. See tests/README.md.
cd "$(dirname "$0")/.." && exec python3 -B tests/suite.py "$@"
