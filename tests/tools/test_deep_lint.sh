#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only no-build parts=3 long={part}
# clang-tidy's full search for paths finds nothing in the K-th of N parts of src/: test_deep_lint.sh K/N
exec "$(dirname "$0")/../../tools/check.sh" --deep "$1"
