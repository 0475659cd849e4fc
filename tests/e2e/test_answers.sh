#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# What clients rely on: the shape of answers when nothing is due, 3scale's requests, and the daemon's host names.
exec python3 -B "$(dirname "$0")/answers.py" "$@"
