#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Rollbacks after random changes, on four SQL engines. Usage: [SEED=N] test_rollback_model.sh [BUILD] [--long] [KIND...]
exec python3 "$(dirname "$0")/rollback_model.py" "${@:-build/test}"
