#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of subject_shop.py. Usage: test_subject_shop.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/subject_shop.py" "${@:-build/test}"
