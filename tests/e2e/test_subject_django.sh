#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs the cases of subject_django.py. Usage: test_subject_django.sh [BUILD] [--long] [NAME...]
exec python3 -B "$(dirname "$0")/subject_django.py" "${@:-build/test}"
