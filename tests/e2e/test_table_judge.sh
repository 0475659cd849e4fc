#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# A front answers like the plain table, refuses, or differs as its plan said.
exec python3 "$(dirname "$0")/front_judge.py" "$@"
