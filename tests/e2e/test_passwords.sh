#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# No output has a password, however malformed its URL and wherever that is given. --long tries all combinations.
exec python3 -B "$(dirname "$0")/passwords.py" "$@"
