#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_properties no-build
# Every parser keeps its properties under libFuzzer, for as long as a slice of `make soak` may take.
exec "$(dirname "$0")/run.sh" 1380
