#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Runs a Redis test on Valkey: on_valkey.sh COMMAND...
if ! found=$("$(dirname "$0")/conda.sh" bin valkey); then
    echo "SKIP Valkey: $found"
    echo "0 passed, 0 failed, 1 skipped"
    exit 0
fi
DROVER_TEST_REDIS_SERVER=$found/valkey-server exec "$@"
