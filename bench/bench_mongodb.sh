#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Emptying a sharded collection: drover against the loop that a person would write (mongo_loop.c), and the
# ways to say which documents a delete means, in one run, as ratios. Runs on the server that
# tests/support/mongo_server.sh finds and says which. Usage: bench_mongodb.sh BUILD DIR [DOCUMENTS] [ROUNDS] [BATCH]
# BATCH is that of the loops, and BENCH_MONGODB_LOOPS may name fewer of them. Another tenant writes meanwhile.
# The collection lies first on two shards, then only on that tenant's; BENCH_MONGODB_SHARDS may name one of 2 and 1.
# Then the rollback is compared with unordered bulk inserts of the same documents; BENCH_MONGODB_PARTS may name one of
# drop and rollback.
set -eu
build=$(cd "$1" && pwd)
mkdir -p "$2"
dir=$(cd "$2" && pwd)
documents=${3:-20000}
rounds=${4:-3}
batch=${5:-1000}
support=$(cd "$(dirname "$0")/../tests/support" && pwd)
if ! reason=$("$support/mongo_server.sh" available); then
    echo "SKIP the MongoDB benchmark: $reason"
    exit 0
fi
trap '"$support/mongo_server.sh" stop "$dir/server"; rm -rf "$dir/data" "$dir/running" "$dir/dump"' EXIT
eval "$("$support/mongo_server.sh" start "$dir/server")"
export DROVER_DATA="$dir/data"
tool="python3 -S $support/mongo_tool.py $ROUTER"
db=acme_bench_drover
$tool drop "${db}_other"
$tool fill "${db}_other" docs 0 1
a=$($tool run config '{"find": "databases", "filter": {"_id": "'$db'_other"}}' | sed 's/.*"primary": "\([^"]*\)".*/\1/')
now() { date +%s.%N; }
# A range-sharded collection, half of it on shard $a and half on $b.
refill() {
    rm -rf "$DROVER_DATA"
    $tool drop "$db"
    $tool run admin '{"enableSharding": "'$db'"}' '{"shardCollection": "'$db'.docs", "key": {"k": 1}}' \
        '{"split": "'$db'.docs", "middle": {"k": '$((documents / 2))'}}' >"$dir/reply"
    for move in "0 $a" "$((documents - 1)) $b"; do # one of them is there already
        $tool run admin '{"moveChunk": "'$db'.docs", "find": {"k": '"${move% *}"'}, "to": "'"${move#* }"'", "_waitForDelete": true}' \
            >"$dir/reply" || true
    done
    $tool fill "$db" docs 0 "$documents" '{"k": "$n", "pad": "0123456789012345678901234567890123456789"}'
}
run() { # run NAME COMMAND...: seconds into $dir/NAME
    name=$1
    shift
    refill
    : >"$dir/running"
    $tool neighbour "${db}_other" "$dir/running" >>"$dir/$name.p99" &
    neighbour=$!
    begin=$(now)
    "$@" >"$dir/said" 2>&1 || { cat "$dir/said" >&2; exit 1; }
    end=$(now)
    rm "$dir/running"
    wait "$neighbour"
    left=$($tool left "$db" docs)
    [ "$left" = 0 ] || { echo "bench_mongodb: $name left $left documents" >&2; exit 1; }
    echo "$begin $end" | awk '{ printf "%.3f\n", $2 - $1 }' >>"$dir/$name"
}
drover() { "$build/drover" mongodb drop --url "$URI" --database "$db" --yes --quiet "$@"; }
loop() { "$build/mongo_loop" "$URI" "$db" docs k "$batch" "$1"; }
loops="unbounded ${BENCH_MONGODB_LOOPS-ids ids-key one}"
names="$loops drover drover-archive"
median() { sort -n "$dir/$1" | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)] }'; }
compare_drop() {
    for name in $names; do rm -f "$dir/$name" "$dir/$name.p99"; done
    for _ in $(seq "$rounds"); do
        for way in $loops; do run "$way" loop "$way"; done
        run drover drover --irreversible
        run drover-archive drover
    done
    u=$(median unbounded)
    printf '%-34s %9s %12s %14s %16s\n' "$documents documents, shards: $shards" seconds documents/s "time/unbounded" "others' p99, ms"
    for name in $names; do
        awk -v n="$name" -v m="$(median "$name")" -v u="$u" -v p="$(median "$name.p99")" -v k="$documents" \
            'BEGIN { printf "%-34s %9.2f %12.0f %14.2f %16.2f\n", n, m, k / m, m / u, p }'
    done
}
measure() { # measure COMMAND...: prints its seconds and KiB of memory
    python3 -S -c 'import resource, subprocess, sys, time
begin = time.monotonic()
subprocess.run(sys.argv[1:], stdout=sys.stderr, check=True)
print(time.monotonic() - begin, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)' "$@"
}
put_back() { # put_back NAME COMMAND...: after a drop; seconds into $dir/NAME, and KiB of memory into $dir/NAME.kib
    name=$1
    shift
    refill
    loop dump >"$dir/dump"
    drover --note "to be rolled back"
    measure "$@" <"$dir/dump" >"$dir/took" 2>"$dir/said" || { cat "$dir/said" >&2; exit 1; }
    back=$($tool left "$db" docs)
    [ "$back" = "$documents" ] || { echo "bench_mongodb: $name put back $back documents" >&2; exit 1; }
    cut -d ' ' -f 1 "$dir/took" >>"$dir/$name"
    cut -d ' ' -f 2 "$dir/took" >>"$dir/$name.kib"
}
compare_rollback() {
    rm -f "$dir"/inserts* "$dir"/rollback*
    for _ in $(seq "$rounds"); do
        put_back inserts "$build/mongo_loop" "$URI" "$db" docs k "$batch" insert
        put_back rollback "$build/drover" rollback 1 --yes --quiet
    done
    printf '%-34s %9s %12s %14s %16s\n' "$documents documents, shards: $shards" seconds documents/s "speed/inserts" "memory, MiB"
    for name in inserts rollback; do
        awk -v n="$name" -v m="$(median "$name")" -v u="$(median inserts)" -v r="$(median "$name.kib")" -v k="$documents" \
            'BEGIN { printf "%-34s %9.2f %12.0f %14.2f %16.0f\n", n, m, k / m, u / m, r / 1024 }'
    done
}
echo "server: $KIND; batches of the loops: $batch"
for shards in ${BENCH_MONGODB_SHARDS:-2 1}; do
    b=$a
    [ "$shards" = 1 ] || b=$($tool shards | grep -vxF "$a" | head -n 1)
    for part in ${BENCH_MONGODB_PARTS:-drop rollback}; do "compare_$part"; done
done
$tool drop "$db" "${db}_other"
