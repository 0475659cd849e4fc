#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: core=redis soak-only=test_redis_statistics long
# Statistics of services in real Redis and Valkey servers: one, three stand-alone ones, a cluster of three primaries.
# What must survive survives, kill -9 of drover and of a server loses nothing, undo brings back every
# byte and expiry, a proxy that cuts replies changes no outcome and one without SCAN is refused.
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib.sh"
. "$here/redis_lib.sh"
tool="python3 $support/redis_tool.py"
# serve PORT [OPTION...]: a server with its data on disk, so that a killed one can come back
serve() {
    p=$1
    shift
    mkdir -p "$top/r$p"
    "$program" --port "$p" --bind 127.0.0.1 --dir "$top/r$p" --save "" --appendonly yes \
        --appendfsync always "$@" >"$top/r$p/log" 2>&1 &
    server=$!
    pids="$pids $server"
    until_true 20 up "$p" || { echo "$program on $p did not start"; tail -n 5 "$top/r$p/log"; exit 1; }
}
one_server() { # sets a and url
    a=$(reserve_port)
    serve "$a"
    url="--url redis://127.0.0.1:$a"
}
purge() { "$drover" redis purge-stats "$@"; }
period="--from 2019-12-10 --to 2019-12-12 --overlapping"
all_apps="--application app0 --application app1 --metric m0 --metric m1 --service-totals"

# The message names the field, and nothing is enqueued.
bad_input() {
    one_server
    $tool fill "$a" 1006 >/dev/null
    before=$($tool digest "$a")
    expect_error 4 "from after to" INPUT 'from' -- purge $url --service 1006 --metric m0 --from 20 --to 10 --yes
    expect_error 4 "from zero" INPUT 'from' -- purge $url --service 1006 --metric m0 --from 0 --to 10 --yes
    expect_error 4 "to is not a time" INPUT 'to' -- purge $url --service 1006 --metric m0 --from 10 --to soon --yes
    job list '{"kind":"redis.purge-stats","store":"redis://127.0.0.1:'"$a"'","services":["1006"],"applications":"app0","metrics":["m0"],"from":10,"to":20}'
    expect_error 4 "applications that are not a list" INPUT 'applications' -- "$drover" run "$top/list" --yes
    job lists '{"kind":"redis.purge-stats","store":"redis://127.0.0.1:'"$a"'","services":["1006"],"metrics":[7.5],"from":10,"to":20}'
    expect_error 4 "metrics that are not texts" INPUT 'metrics' -- "$drover" run "$top/lists" --yes
    expect_error 4 "no service and no mark" INPUT 'service' -- purge $url --metric m0 $period --yes
    expect_error 5 "a server that is not there" UNREACHABLE 127.0.0.1:1 -- purge --url redis://127.0.0.1:1 --service 1006 --metric m0 $period --yes
    job empty '{"kind":"redis.purge-stats","store":"redis://127.0.0.1:'"$a"'","services":["1006"],"applications":[],"allow_scan":true}'
    expect_error 4 "an empty list" INPUT 'applications' -- "$drover" run "$top/empty" --yes
    expect_error 4 "an empty name" INPUT 'application' -- purge $url --service 1006 --application "" --allow-scan --yes
    expect 0 "no marked service is a success" -- purge $url --marked --yes
    same "said in one line" "$(wc -l <"$out")" 1
    truth "nothing was enqueued" [ ! -e "$DROVER_DATA/queue.db" ]
    same "and nothing touched" "$($tool digest "$a")" "$before"
}

generated_keys() {
    one_server
    $tool fill "$a" 1006 >/dev/null
    $tool fill "$a" 2007 >/dev/null
    $tool odd "$a" 1006 >/dev/null
    whole=$($tool digest "$a")
    expect_json 0 "the plan names the strategy" '.parts[0].strategy == "key-list"' -- purge $url --service 1006 $all_apps $period --dry-run
    same "a dry run touches nothing" "$($tool digest "$a")" "$whole"
    rm -f "$top/deleted"
    expect 0 "generated keys are deleted" -- purge $url --service 1006 $all_apps $period --log-deleted "$top/deleted" --yes --quiet
    same "all that was written in the period is gone" "$($tool count "$a" 'stats/{service:1006}/*/eternity')" 0
    same "one line for each deleted key" "$(wc -l <"$top/deleted")" 2360
    same "what only looks alike stays" "$($tool count "$a" 'stats/{service:1006}*')" 7
    same "the other service stays" "$($tool count "$a" 'stats/{service:2007}*')" 2360
    expect 0 "rollback" -- "$drover" rollback 1 --yes --quiet
    same "every value and every expiry is back" "$($tool digest "$a")" "$whole"
    redis-cli -p "$a" set 'stats/{service:1006}/metric:m0/eternity' 41 >/dev/null
    expect 0 "again" -- purge $url --service 1006 --application app0 --metric m0 --service-totals $period --yes --quiet
    redis-cli -p "$a" set 'stats/{service:1006}/metric:m0/eternity' 42 >/dev/null
    expect 9 "rollback with a key written meanwhile" -- "$drover" rollback 2 --yes --quiet
    same "which is not overwritten" "$(redis-cli -p "$a" get 'stats/{service:1006}/metric:m0/eternity')" 42
}

# A past period of a service that is still in use.
past_period() {
    one_server
    put() { for k in "$@"; do echo "set stats/{service:7}/$k 5"; done | redis-cli -p "$a" >/dev/null; }
    put metric:m/eternity cinstance:a/metric:m/eternity cinstance:a/metric:m/week:20181231 metric:m/year:20190101 \
        cinstance:a/metric:m/hour:20190201 cinstance:b/metric:m/day:20190105 uinstance:u/metric:m/day:20190105
    redis-cli -p "$a" rpush 'stats/{service:7}/metric:m/day:20190106' not-a-counter >/dev/null
    kept=$($tool digest "$a")
    january="--service 7 --application a --metric m --from 20190101 --to 2019/01/31"
    for way in keys scan; do
        put metric:m/month:20190101 cinstance:a/metric:m/hour:2019013123
        expect 0 "one application by $way" -- purge $url $january --strategy $way --yes --quiet
        same "$way leaves the service's total" "$(redis-cli -p "$a" del 'stats/{service:7}/metric:m/month:20190101')" 1
        same "$way takes the application's key" "$($tool digest "$a")" "$kept"
    done
    january="$january --service-totals"
    for way in "keys" "scan" "keys --irreversible" "scan --irreversible" "auto"; do
        put metric:m/month:20190101 cinstance:a/metric:m/hour:2019013123 cinstance:a/response_code:N/A/week:20190107
        expect 0 "January by $way" -- purge $url $january --strategy $way --yes --quiet
        same "$way deletes January and nothing else" "$($tool digest "$a")" "$kept"
    done
    scope='.scope | map({(.label): .text}) | add'
    expect_json 0 "the plan shows the period" "$scope"' | .period | test("2019-01-01 00:00:00.*2019-01-31 23:59:59")' -- \
        purge $url $january --dry-run
    holds "and whose keys" "$scope"' | .selects | [splits("[ ,]+")] | index("a") != null and index("m") != null'
    for selection in "--application a --metric m" "--application a --metric m --user u" "--metric m" ""; do
        purge $url --service 7 $selection --allow-scan --dry-run --json | jq -er "$scope | .selects | values"
    done >"$out"
    same "the plan tells selections apart" "$(sort -u "$out" | wc -l)" 4
    late='stats/{service:7}/cinstance:a/metric:m/day:20190105'
    redis-cli -p "$a" -r -1 -i 0.005 incr "$late" >/dev/null &
    writer=$!
    pids="$pids $writer"
    for way in keys scan; do
        expect 0 "late reports for the period do not block $way" -- purge $url $january --strategy $way --yes --quiet
    done
    kill "$writer"
    wait "$writer" 2>/dev/null
    expect 0 "the whole service" -- purge $url --service 7 --allow-scan --yes --quiet
    same "leaves only the key that is not a counter" "$(redis-cli -p "$a" dbsize)" 1
}

# Marked services. One server dies, and so does drover.
three_servers() {
    one_server
    b=$(reserve_port)
    serve "$b"
    c=$(reserve_port)
    serve "$c"
    c_pid=$server
    for p in "$a" "$b" "$c"; do
        for s in 1006 2007 "odd[*]name"; do $tool fill "$p" "$s" 3 3 4 >/dev/null; done
        $tool odd "$p" 1006 >/dev/null
        redis-cli -p "$p" sadd set_with_services_marked_for_deletion 1006 'odd[*]name' >/dev/null
    done
    urls="--url redis://127.0.0.1:$a --url redis://127.0.0.1:$b --url redis://127.0.0.1:$c"
    whole=$($tool digest "$a" "$b" "$c")
    "$drover" redis purge-stats $urls --marked --rate 200 --batch-max 200 --yes --quiet >"$top/run.out" 2>&1 &
    run=$!
    pids="$pids $run"
    truth "keys go" until_true 20 done_at_least 1 200
    kill -9 "$c_pid" "$run" 2>/dev/null
    wait "$run" 2>/dev/null
    "$drover" tune 1 --rate 0 >/dev/null 2>&1
    "$drover" run 1 --yes --quiet >"$top/run.out" 2>&1 &
    run=$!
    pids="$pids $run"
    others_gone() { [ "$($tool count "$a" "$b" 'stats/{service:odd*')" = 0 ]; }
    truth "the other servers go on while one is down" until_true 40 others_gone
    same "the mark stays until all are done" "$(redis-cli -p "$a" scard set_with_services_marked_for_deletion)" 2
    serve "$c"
    wait "$run"
    same "with the server back it ends well" "$?" 0
    same "nothing of them is left, but what looks alike" "$($tool count "$a" "$b" "$c" 'stats/{service:1006}*')" 21
    same "of a service with glob characters neither" "$($tool count "$a" "$b" "$c" 'stats/{service:odd*')" 0
    same "the unmarked service stays" "$($tool count "$a" "$b" "$c" 'stats/{service:2007}*')" "$((3 * $($tool count "$a" 'stats/{service:2007}*')))"
    same "now the mark is gone" "$(redis-cli -p "$a" scard set_with_services_marked_for_deletion)" 0
    expect 0 "rollback" -- "$drover" rollback 1 --yes --quiet
    same "all three servers are as before, marks and all" "$($tool digest "$a" "$b" "$c")" "$whole"
    zeros=$($tool count "$a" 'stats/{service:2007}*')
    expect 0 "only zeros" -- purge --url "redis://127.0.0.1:$a" --service 2007 --zero-values --yes --quiet
    truth "some go, most stay" [ "$($tool count "$a" 'stats/{service:2007}*')" -lt "$zeros" ]
    truth "no zero is left" [ -z "$(redis-cli -p "$a" --scan --pattern 'stats/{service:2007}*' | head -n 400 | xargs redis-cli -p "$a" mget | grep -x 0)" ]
}

behind_a_proxy() {
    one_server
    $tool fill "$a" 2007 3 3 4 >/dev/null
    x=$(reserve_port)
    $tool proxy "$x" "$a" noscan &
    pids="$pids $!"
    until_true 20 up "$x"
    whole=$($tool digest "$a")
    expect_error 4 "a proxy without SCAN is refused" UNSUPPORTED 'SCAN' -- purge --url "redis://127.0.0.1:$x" --service 2007 --strategy scan --yes
    same "and nothing is deleted" "$($tool digest "$a")" "$whole"
    x=$(reserve_port)
    $tool proxy "$x" "$a" cut:200 &
    pids="$pids $!"
    until_true 20 up "$x"
    expect 0 "replies that are cut in the middle change no outcome" -- \
        purge --url "redis://127.0.0.1:$x" --service 2007 --strategy scan --batch-max 300 --yes --quiet
    same "all is gone" "$($tool count "$a" 'stats/{service:2007}*')" 0
    expect 0 "rollback through the same proxy" -- "$drover" rollback 1 --yes --quiet
    same "and all is back" "$($tool digest "$a")" "$whole"
}

# Three primaries.
cluster() {
    nodes=
    n1='' n2='' n3=''
    for i in 1 2 3; do
        n=$(reserve_port)
        serve "$n" --cluster-enabled yes --cluster-node-timeout 60000
        nodes="$nodes 127.0.0.1:$n"
        eval "n$i=$n"
    done
    # shellcheck disable=SC2086
    redis-cli --cluster create $nodes --cluster-yes >"$out" 2>&1
    joined() { for n in "$n1" "$n2" "$n3"; do redis-cli -p "$n" cluster info | grep -q cluster_state:ok || return; done; }
    truth "the cluster is up" until_true 30 joined
    load() { # each service lives on one primary: write it there
        for s in 1006 2007 3008; do
            for n in "$n1" "$n2" "$n3"; do $tool fill "$n" $s >/dev/null 2>&1 && break; done
        done
    }
    load
    whole=$($tool digest "$n1" "$n2" "$n3")
    expect 0 "a cluster, by keys" -- purge --url "redis://127.0.0.1:$n1" --service 1006 --service 2007 $all_apps $period --strategy keys --yes --quiet
    same "both are gone" "$($tool count "$n1" "$n2" "$n3" 'stats/{service:[12]*')" 0
    expect 0 "rollback in the cluster" -- "$drover" rollback 1 --yes --quiet
    same "all is back" "$($tool digest "$n1" "$n2" "$n3")" "$whole"
    expect 137 "a cluster, by scan, is killed" -- env DROVER_FAULT=erase.archived@3=kill "$drover" redis purge-stats \
        --url "redis://127.0.0.1:$n2" --service 3008 --service 1006 --strategy scan --batch-max 300 --yes --quiet
    expect 0 "and goes on" -- "$drover" run 2 --yes --quiet
    same "both are gone again" "$($tool count "$n1" "$n2" "$n3" 'stats/{service:[13]*')" 0
    same "the third stays" "$($tool count "$n1" "$n2" "$n3" 'stats/{service:2007}*')" 2360
    expect 0 "rollback in the cluster" -- "$drover" rollback 2 --yes --quiet
    same "all is back again" "$($tool digest "$n1" "$n2" "$n3")" "$whole"

    # A cluster that prefers host names and has none, and a service that keeps writing into the period.
    for n in "$n1" "$n2" "$n3"; do redis-cli -p "$n" config set cluster-preferred-endpoint-type hostname >/dev/null; done
    expect 0 "nodes without a host name are reached" -- purge --url "redis://127.0.0.1:$n1" --service 3008 --allow-scan --yes --quiet
    same "and purged" "$($tool count "$n1" "$n2" "$n3" 'stats/{service:3008}*')" 0
    for n in "$n1" "$n2" "$n3"; do redis-cli -p "$n" config set cluster-preferred-endpoint-type ip >/dev/null; done
    touch "$top/live"
    $tool traffic 2007 "$top/live" | redis-cli -c -p "$n1" >/dev/null &
    writer=$!
    redis-cli -c -p "$n1" sadd set_with_services_marked_for_deletion 1006 >/dev/null
    expect 0 "marked services beside traffic" -- purge --url "redis://127.0.0.1:$n1" --marked --yes --quiet
    expect 0 "a period that is being written" -- \
        purge --url "redis://127.0.0.1:$n1" --service 2007 --from 2019-01-01 --to 2999-01-01 --allow-scan --yes --quiet
    rm "$top/live"
    wait "$writer"
    same "both are gone" "$($tool count "$n1" "$n2" "$n3" 'stats/*:2019*')" 0
    same "no hit is lost" "$(redis-cli -c -p "$n1" get 'stats/{service:2007}/metric:hits/eternity')" "$(cat "$top/live.hits")"
}

run_parts "bad_input generated_keys past_period three_servers behind_a_proxy cluster" \
    "generated_keys three_servers cluster" "${2:-}"
finish
