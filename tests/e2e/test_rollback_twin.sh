#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Compares rollbacks with a database that was never purged. Usage: [SEED=N] test_rollback_twin.sh [BUILD] [--long] [NAME...]
exec python3 "$(dirname "$0")/rollback_twin.py" "${@:-build/test}"
