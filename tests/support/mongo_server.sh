#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The sharded MongoDB cluster of a test or benchmark.
#
#   mongo_server.sh available                 succeeds silently, or prints why there is no MongoDB and fails
#   mongo_server.sh start DIR [SHARD SHARD]   prints KIND, URI and ROUTER (host:port) as lines for eval
#   mongo_server.sh stop DIR                  kills the processes that start noted in DIR/pids
#
# KIND is
#   given   DROVER_TEST_MONGODB_URI names a sharded cluster without a login.
#   real    A config server, two shards (a and b) and a router on loopback, with fail points enabled and the
#           balancer stopped. The programs come from conda.sh, or else from PATH.
#           DROVER_TEST_MONGODB_SECONDARIES is the number of secondaries of each shard (default 0), or two
#           numbers such as "1 0". DROVER_TEST_MONGODB_OPTIONS is added to every server's command line.
#           DROVER_TEST_MONGODB_KEY turns on access control, and is the password of the user __system in admin.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
. "$here/process.sh"
what=${1:-}
dir=${2:-}
a=${3:-a}
b=${4:-b}

say() { printf 'KIND=%s\nURI=%s\nROUTER=%s\n' "$1" "$2" "$3"; }
fail() { echo "mongo_server: $1" >&2; exit 1; }

# Sets $bin to the folder of mongod and mongos, or to the reason why there is none.
find_programs() {
    if bin=$("$here/conda.sh" bin mongodb); then return; fi
    command -v mongod >/dev/null && command -v mongos >/dev/null && bin=$(dirname "$(command -v mongod)")
}

launch() { # NAME PROGRAM OPTION...: sets $port
    name=$1
    shift
    port=$("$here/ports.py")
    # shellcheck disable=SC2086
    "$@" --port "$port" --bind_ip 127.0.0.1 --nounixsocket --logpath "$dir/$name.log" --quiet \
        --slowms 60000 ${DROVER_TEST_MONGODB_KEY:+--keyFile "$dir/key"} \
        --networkMessageCompressors disabled \
        --setParameter enableTestCommands=1 \
        --setParameter diagnosticDataCollectionEnabled=false \
        --setParameter disableLogicalSessionCacheRefresh=true \
        ${DROVER_TEST_MONGODB_OPTIONS:-} >"$dir/$name.out" 2>&1 </dev/null &
    print_mark $! >>"$dir/pids"
}

launch_set() { # NAME ROLE SECONDARIES: sets $set to NAME/PRIMARY,SECONDARY...
    set=
    for member in "$1" $(seq -f "$1-%g" "$3"); do
        mkdir -p "$dir/$member"
        launch "$member" "$bin/mongod" "--$2" --replSet "$1" --dbpath "$dir/$member" \
            --wiredTigerCacheSizeGB 0.25 --oplogSize 990 \
            --wiredTigerEngineConfigString 'log=(file_max=8MB,prealloc=false)' \
            --setParameter replWriterThreadCount=1 \
            --setParameter orphanCleanupDelaySecs=0 \
            --setParameter rangeDeleterBatchDelayMS=0
        set=${set:+$set,}127.0.0.1:$port
    done
    set=$1/$set
}

start_real() {
    find_programs || fail "$bin"
    [ -z "${DROVER_TEST_MONGODB_KEY:-}" ] || (umask 077 && echo "$DROVER_TEST_MONGODB_KEY" >"$dir/key")
    secondaries=${DROVER_TEST_MONGODB_SECONDARIES:-0}
    launch_set cfg configsvr 0
    config=$set
    launch_set "$a" shardsvr "${secondaries% *}"
    shard_a=$set
    launch_set "$b" shardsvr "${secondaries#* }"
    launch mongos "$bin/mongos" --configdb "$config"
    if ! python3 -S "$here/mongo_assemble.py" "$dir/pids" "127.0.0.1:$port" "$config" "$shard_a" "$set"; then
        tail -n 3 "$dir"/*.out "$dir"/*.log >&2
        stop
        fail "the cluster did not start"
    fi
    say real "mongodb://127.0.0.1:$port" "127.0.0.1:$port"
}

start_given() {
    hosts=${DROVER_TEST_MONGODB_URI#mongodb://}
    hosts=${hosts%%[/?]*}
    case $hosts in *@*) fail "DROVER_TEST_MONGODB_URI: a cluster without a login is needed" ;; esac
    router=${hosts%%,*}
    case $router in *:*) ;; *) router=$router:27017 ;; esac
    python3 -S "$here/mongo_tool.py" "$router" run admin '{"isMaster": 1}' | grep -q isdbgrid ||
        fail "DROVER_TEST_MONGODB_URI: no router answers at $router"
    say given "$DROVER_TEST_MONGODB_URI" "$router"
}

stop() {
    [ -f "$dir/pids" ] || return 0
    while read -r server; do send_signal KILL "$server"; done <"$dir/pids"
}

case $what:$dir in
available:)
    [ -n "${DROVER_TEST_MONGODB_URI:-}" ] || find_programs || { echo "$bin"; exit 1; }
    ;;
start:?*)
    mkdir -p "$dir"
    : >"$dir/pids"
    if [ -n "${DROVER_TEST_MONGODB_URI:-}" ]; then start_given; else start_real; fi
    ;;
stop:?*) stop ;;
*)
    sed -n '3,15s/^# \{0,1\}//p' "$0" >&2
    exit 2
    ;;
esac
