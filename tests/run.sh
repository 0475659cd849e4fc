#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# `make test`: tests/run.sh [quick|soak|coverage] [--list] [PATTERN...]. See tests/README.md.
cd "$(dirname "$0")/.." && exec python3 -B tests/suite.py "$@"
