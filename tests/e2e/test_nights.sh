#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Nights of retention policies on four stores, compared with a model. Usage: test_nights.sh [BUILD] [--long]
exec python3 -B "$(dirname "$0")/../live/nights.py" "$@"
