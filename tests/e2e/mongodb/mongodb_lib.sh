# SPDX-License-Identifier: Apache-2.0
# For the MongoDB tests, after lib.sh: a cluster (which one is printed), the sample database, configuration files.
# shellcheck shell=sh
# shellcheck disable=SC2154 # here, top, drover, pids are lib.sh's and the caller's
T=acme_e2e_drover
S=status_e2e_drover
if ! reason=$("$support/mongo_server.sh" available); then
    skip "$(basename "$0")" "$reason"
    finish
    exit
fi
eval "$("$support/mongo_server.sh" start "$top/server")"
[ -n "${KIND:-}" ] || exit 1
pids="$pids $(cut -d : -f 1 "$top/server/pids")"
echo "mongodb: $KIND ($ROUTER)"
# A launcher in front of python3, such as pyenv's, would cost more than the tool itself.
python=$(python3 -c 'import sys; print(sys.executable)')
tool="$python -S $support/mongo_tool.py $ROUTER"
# shellcheck disable=SC2034
A=$($tool shards | sed -n 1p)
# shellcheck disable=SC2034
B=$($tool shards | sed -n 2p)

admin() { $tool run admin "$@" >"$top/reply" || { echo "FAIL admin $*"; cat "$top/reply"; failed=$((failed + 1)); }; }
forget() { # no status documents, and a new data folder
    fresh
    $tool clear "$S" "${T}_decomm_status_tracking"
}
sample() { # sample N [COLL...]: the sample database anew
    forget
    $tool world "$T" "$@"
}
# conf NAME [EXTRA [BATCH]]: a configuration file
conf() {
    printf '{"mongo_uri": "%s", "tenant_db_name": "%s", "alcatraz_db_name": "%s",
    "log_file": "%s", "log_level": "DEBUG", "rebalance_check_seconds": 1,
    "deletes_per_batch": %s%s}\n' "$URI" "$T" "$S" "$top/drop.log" "${3:-100}" "${2:+, $2}" >"$top/$1"
}
drop() { # drop NAME [OPTION...]: live
    name=$1
    shift
    "$drover" mongodb drop --config "$top/$name" --live --yes --quiet "$@"
}
killed_at() { # killed_at POINT@N COMMAND...: drover gets SIGKILL when it passes this fault point for the n-th time
    point=$1
    shift
    (
        export DROVER_FAULT="$point=kill"
        "$@"
    ) >"$out" 2>&1
    same "killed at $point" $? 137
}
start() { # start COMMAND...: a program, not a function, in the background, as $run
    "$@" >"$top/run.out" 2>&1 &
    run=$!
    pids="$pids $run"
}
start_drop() { # as drop
    name=$1
    shift
    start "$drover" mongodb drop --config "$top/$name" --live --yes --quiet "$@"
}
die() { # kill -9 to what was started
    kill -9 "$run" 2>/dev/null
    wait "$run" 2>/dev/null
}
ends() { # ends "what" EXIT: what was started comes to its end so
    code=0
    wait "$run" || code=$?
    same "$1" "$code" "$2"
    [ "$code" = "$2" ] || sed 's/^/     | /' "$top/run.out" | tail -n 15
}
digest() { $tool digest "$T" "$@"; }
left() { # left COLL...: documents in these collections, or in all
    $tool left "$T" "$@"
}
count() { $tool count "$T" "$@"; }
status_of() { $tool status "$S" "$T" | sed -n "s|^$1 $2 ||p"; } # status_of COLL SHARD
no_balance() { $tool run config '{"find": "collections", "filter": {"_id": "'"$T.$1"'"}}' | grep -o '"noBalance": true'; }
