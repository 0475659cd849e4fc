# SPDX-License-Identifier: Apache-2.0
# Shared by the Redis tests: runs their parts on Redis and on Valkey. Read it after lib.sh.
# shellcheck shell=sh disable=SC2154,SC2034
up() { [ "$(redis-cli -p "$1" ping 2>/dev/null)" = PONG ]; }

run_on() { # run_on PROGRAM PART...: each part starts its servers from $program; they end with it
    program=$1
    shift
    for part in "$@"; do
        echo "-- ${program##*/}: $part"
        fresh
        "$part"
        for pid in $pids; do
            if is_ours "$pid"; then kill -9 "$pid" 2>/dev/null; fi
        done
        pids=
    done
}

# run_parts "ALL" "MAIN" [--long]: Redis gets all parts. Valkey gets the main ones, or all with --long.
# DROVER_TEST_REDIS_SERVER names one server program, which then gets all parts alone.
# shellcheck disable=SC2086
run_parts() {
    run_on "${DROVER_TEST_REDIS_SERVER:-redis-server}" $1
    [ -z "${DROVER_TEST_REDIS_SERVER:-}" ] || return 0
    if [ "${3:-}" = --long ]; then on_valkey=$1; else on_valkey=$2; fi
    if valkey=$("$support/conda.sh" bin valkey); then
        run_on "$valkey/valkey-server" $on_valkey
    else
        skip "on Valkey ($on_valkey)" "$valkey"
    fi
}
