#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of export_loaders.py. Usage: test_export.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/export_loaders.py" "${@:-build/test}"
