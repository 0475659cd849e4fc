#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the examples of the documentation: test_docs.sh [BUILD] [PAGE...]. See ../docs/README.md.
exec python3 -B "$(dirname "$0")/../docs/run.py" "$@"
