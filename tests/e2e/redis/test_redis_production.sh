#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: long
# Redis and Valkey as people run them: TLS, a socket, ACL users, full memory, twemproxy, Sentinel, and urgent work beside a scan.
# With --long also 10,000,000 keys, which must not take more memory than 200,000, and the ETA against the clock.
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib.sh"
. "$here/redis_lib.sh"
PATH=$PATH:/usr/sbin
marks=set_with_services_marked_for_deletion
tool() { python3 "$support/redis_tool.py" "$@"; }
start() { # start PORT COMMAND...
    listens=$1
    shift
    "$@" >"$top/$listens.log" 2>&1 &
    pids="$pids $!"
    until_true 20 up "$listens" || { tail "$top/$listens.log"; exit 1; }
}
serve() { # serve PORT [OPTION...]
    start "$1" "$program" --bind 127.0.0.1 --dir "$top" --dbfilename "$1.rdb" --save "" --repl-diskless-sync-delay 0 --port "$@"
}
cli() { redis-cli -p "$a" "$@"; }
purge() { "$drover" redis purge-stats --yes --url "$@"; }
reset() {
    fresh
    cli flushall >/dev/null
    tool fill "$a" 1006 >/dev/null
    cli sadd $marks 1006 >/dev/null
    whole=$(digest)
}
digest() { tool digest "$a" --but '*service:2007*'; }
left() { tool count "$a" 'stats/{service:1006}*'; }
many() { # many SERVICE COUNT
    seq "$2" | sed "s|.*|SET stats/{service:$1}/cinstance:a&/metric:m/eternity 1|" | cli --pipe >/dev/null
}
start_traffic() {
    touch "$top/live"
    tool traffic 2007 "$top/live" | cli >/dev/null 2>&1 &
    writer=$!
}
stop_traffic() { rm "$top/live" && wait "$writer"; }
undo() {
    expect 0 "$1: rollback" -- "$drover" rollback 1 --yes
    same "$1: all is back" "$(digest)" "$whole"
}
round_trip() { # round_trip WHAT URL
    fresh
    expect 0 "$1" -- purge "$2" --marked
    same "$1: keys and mark are gone" "$(left) $(cli scard $marks)" "0 0"
    undo "$1"
}
one_server() { # sets a and plain, and fills it
    a=$(reserve_port)
    serve "$a" "$@"
    plain=redis://127.0.0.1:$a
    reset
}
certify() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -keyout "$top/$1.key" \
        -out "$top/$1.pem" -addext subjectAltName=IP:127.0.0.1,DNS:redis.test 2>/dev/null
}

tls_and_socket() {
    certify server
    certify client
    one_server --unixsocket "$top/socket" --tls-cert-file "$top/server.pem" --tls-key-file "$top/server.key" \
        --tls-ca-cert-file "$top/client.pem"
    secure=$(reserve_port)
    cli config set tls-port "$secure" >/dev/null
    tls="rediss://127.0.0.1:$secure?cert=$top/client.pem&key=$top/client.key"
    expect_error 5 "an unknown authority" DENIED cacert -- purge "$tls" --marked
    expect_error 5 "another name" DENIED mismatch -- purge "$tls&cacert=$top/server.pem&sni=other.test" --marked
    expect 0 "the right name" -- purge "$tls&cacert=$top/server.pem&sni=redis.test" --marked --dry-run
    expect 5 "no client certificate" 'TLS' -- purge "rediss://127.0.0.1:$secure?cacert=$top/server.pem" --marked
    start_traffic
    round_trip TLS "$tls&cacert=$top/server.pem"
    stop_traffic
    same "no hit is lost" "$(cli get 'stats/{service:2007}/metric:hits/eternity')" "$(cat "$top/live.hits")"
    round_trip "a socket" "redis:///0?socket=$top/socket"
}

# With the rights that the manual names.
acl_user() {
    one_server
    user="redis://drover:secret@127.0.0.1:$a"
    grant() { grep '^ *ACL SETUSER' "$here/../../../docs/guides/redis.md" | cli >/dev/null; }
    grant
    round_trip "the documented rights" "$user"
    cli acl setuser drover -info -ping -eval +@transaction >/dev/null
    round_trip "without INFO and scripts" "$user"
    grant
    cli acl setuser drover -set -sadd -unlink >/dev/null
    expect_error 5 "missing rights are named" DENIED '\+unlink' '\+set' '\+sadd' -- purge "$user" --marked
    same "before anything is deleted" "$(digest)" "$whole"
}

full_memory() {
    one_server
    cli config set maxmemory 1 >/dev/null
    expect 0 "a full server" -- purge "$plain" --marked
    same "is purged" "$(left)" 0
    cli config set maxmemory 0 >/dev/null
    undo "full memory"
}

marks_and_odd_names() {
    one_server
    expect 0 "a period of marked services" -- purge "$plain" --marked --from 2019-12-10 --to 2019-12-10
    same "keeps the mark" "$(cli scard $marks)" 1
    cli mset 'stats/{service:8}/metric:m/eternity' 0 'stats/{service:9}/metric:m/eternity' 3 other 0 >/dev/null
    echo '{"protect": ["9"]}' >"$DROVER_DATA/drover.json"
    expect_error 3 "all services include the protected ones" REFUSED 'protect' -- purge "$plain" --zero-values
    fresh
    expect_error 4 "an empty list is not all services" INPUT 'service' -- purge "$plain" --zero-values --service -
    expect 0 "zeros of all services" -- purge "$plain" --zero-values
    same "go, and nothing else" "$(cli mget 'stats/{service:8}/metric:m/eternity' 'stats/{service:9}/metric:m/eternity' other | xargs)" "3 0"
    job number '{"kind":"redis.purge-stats","store":"'"$plain"'","services":[9],"allow_scan":true,"must_exist":true}'
    expect 0 "an integer as id" -- "$drover" run "$top/number" --yes
    expect_error 11 "an unknown service" NOT_FOUND '\b9\b' -- "$drover" run "$top/number" --yes
    cli set service/id:9/provider_key k >/dev/null
    expect 0 "a registered service without statistics" -- "$drover" run "$top/number" --yes
    cli sadd $marks a/b '{x}' my-cinstances "$(printf '\377')" >/dev/null
    cli mset 'stats/{service:1006}/cinstance:a/b/metric:m/eternity' 1 'stats/{service:1006}/cinstances' 1 \
        'stats/{service:1006}/cinstance:cinstances/metric:m/day:20190101' 1 >/dev/null
    fresh
    expect_json 0 "the plan counts odd names" 'any(.warnings[]; .message | test("\\b4\\b"))' -- \
        purge "$plain" --marked --dry-run
    odd_key='stats/.service:1006./cinstance'
    expect 0 "they hold up only themselves, and odd keys are counted" "\b[2-4]\b.*$odd_key" -- purge "$plain" --marked # SCAN may repeat a key
    expect_json 0 "the report names one" "any(.notes[]; test(\"$odd_key\"))" -- "$drover" report 1
    holds "and the proof" 'any(.notes[]; test("verified.*reading"))'
    same "and both stay" "$(cli scard $marks) $(left)" "4 3"
}

# The progress of a scan, and urgent work beside it.
progress_and_priority() {
    one_server
    many 1 10000
    many 2 40000
    expect 8 "a scan that pauses after a tenth" -- purge "$plain" --service 1 --allow-scan --batch-max 100 --max-items 1000
    expect_json 0 "knows its size within 20%" '.items.estimated | . > 8000 and . < 12000' -- "$drover" status 1
    fresh
    submit() { # submit SERVICE TUNING
        job next '{"kind":"redis.purge-stats","store":"'"$plain"'","services":['"$1"'],"allow_scan":true,"tuning":'"$2}"
        expect 0 "submit" -- "$drover" submit "$top/next" --yes
    }
    submit 404 '{"rate":500}'
    "$drover" work >/dev/null 2>&1 &
    worker=$!
    pids="$pids $worker"
    has_progress() {
        answers '.items.done == 0 and .progress_percentage >= 1 and .progress_percentage < 100' "$drover" status 1 &&
            "$drover" status 1 | grep -q 'ETA [0-9]'
    }
    truth "a scan without matches has a percentage and an ETA" until_true 40 has_progress
    kill "$worker"
    wait "$worker"
    fresh
    submit 2 '{"rate":20}'
    "$drover" work >/dev/null 2>&1 &
    worker=$!
    pids="$pids $worker"
    truth "a slow scan runs" until_true 20 done_at_least 1 1
    submit 1006 '{}'
    is_explained() { "$drover" explain 2 | grep -q 'step 1 .*operation 1'; }
    truth "explain names what is in the way" until_true 20 is_explained
    expect 0 "more urgent" -- "$drover" tune 2 --priority 100
    truth "it overtakes the scan" until_true 20 status_is 2 'done'
    expect 0 "full speed" -- "$drover" tune 1 --rate 0
    truth "the scan goes on" until_true 20 status_is 1 'done'
    same "both are complete" "$(left) $(tool count "$a" 'stats/{service:2}*')" "0 0"
    wait "$worker"
}

# The keys of one service are spread over two servers.
twemproxy() {
    one_server
    b=$(reserve_port)
    serve "$b"
    proxy=$(reserve_port)
    cli flushall >/dev/null
    printf 'pool:\n  listen: 127.0.0.1:%s\n  redis: true\n  servers:\n   - 127.0.0.1:%s:1\n   - 127.0.0.1:%s:1\n' \
        "$proxy" "$a" "$b" >"$top/proxy.yml"
    start "$proxy" nutcracker -c "$top/proxy.yml" -a 127.0.0.1 -s "$(reserve_port)"
    tool fill "$proxy" 1006 1 1 1 >/dev/null
    contents() { for at in "$a" "$b"; do redis-cli -p "$at" info keyspace | cut -d, -f1,2; redis-cli -p "$at" --scan | sort | xargs redis-cli -p "$at" mget; done | cksum; }
    before=$(contents)
    by_proxy() {
        expect 0 "twemproxy $*" -- purge "redis://127.0.0.1:$proxy" --service 1006 --application app0 --metric m0 \
            --service-totals \
            --from 2019-12-10 --to 2019-12-10 --overlapping "$@"
        same "empties both servers" "$(tool count "$a" "$b" '*')" 0
    }
    expect_error 4 "twemproxy cannot scan" UNSUPPORTED 'SCAN' -- purge "redis://127.0.0.1:$proxy" --service 1006 --allow-scan
    by_proxy
    expect 0 "rollback through twemproxy" -- "$drover" rollback 1 --yes
    same "brings back values and expiries" "$(contents)" "$before"
    by_proxy --irreversible
}

# A failover in the middle, while the old primary still accepts writes.
sentinel() {
    one_server
    b=$(reserve_port)
    serve "$b"
    redis-cli -p "$b" replicaof 127.0.0.1 "$a" >/dev/null
    is_synced() { redis-cli -p "$b" info replication | grep -q master_link_status:up; }
    truth "a replica" until_true 20 is_synced
    sentinel=$(reserve_port)
    printf 'bind 127.0.0.1\nport %s\nsentinel monitor stats 127.0.0.1 %s 1\n' "$sentinel" "$a" >"$top/sentinel.conf"
    start "$sentinel" "$program" "$top/sentinel.conf" --sentinel
    expect_error 4 "a sentinel without the set's name" INPUT 'sentinel=NAME' -- purge "redis://127.0.0.1:$sentinel" --marked
    start_traffic
    "$drover" redis purge-stats --url "redis://127.0.0.1:$sentinel?sentinel=stats" --marked --rate 10 --yes >"$top/run.out" 2>&1 &
    run=$!
    pids="$pids $run"
    truth "keys go" until_true 20 done_at_least 1 1
    fail_over() { [ "$(redis-cli -p "$sentinel" sentinel failover stats)" = OK ]; }
    truth "a failover" until_true 20 fail_over
    "$drover" tune 1 --rate 0 >/dev/null 2>&1
    wait "$run"
    same "the purge ends well" "$?" 0
    stop_traffic
    a=$b
    same "on the new primary" "$(left) $(cli scard $marks)" "0 0"
    undo Sentinel
}

memory_and_eta() {
    one_server
    cli flushall >/dev/null
    peak_kib() {
        many 1 "$1"
        python3 -c 'import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True, stdout=subprocess.DEVNULL)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)' \
            "$drover" redis purge-stats --url "redis://127.0.0.1:$a" --service 1 --allow-scan --yes --quiet
    }
    small=$(peak_kib 200000)
    large=$(peak_kib 10000000)
    echo "peak memory: $small KiB for 200,000 keys, $large KiB for 10,000,000"
    same "all are gone" "$(cli dbsize)" 0
    truth "memory is flat" [ "$large" -lt $((small * 3 / 2)) ]
    expect 0 "the report names the proof" 'acknowledgements' -- "$drover" report 2

    eta() { # eta WHAT OPTION...: the first ETA after a tenth of the work, in percent of the time that was left
        what=$1
        shift
        fresh
        many 1 60000
        cli sadd $marks 1 >/dev/null
        purge "redis://127.0.0.1:$a" --quiet "$@" >/dev/null &
        run=$!
        has_tenth() { "$drover" status 1 | grep -E '\([1-9][0-9]%.*ETA' >"$top/eta"; }
        until_true 200 has_tenth
        from=$(date +%s%3N)
        wait "$run"
        ratio=$(tool eta "$(cat "$top/eta")" $(($(date +%s%3N) - from)))
        echo "ETA of $what: $ratio% of the real time"
        same "$what: within 20%" "$((ratio >= 80 && ratio <= 120))" 1
    }
    # At a rate that a busy machine keeps up with too.
    many 2 60000
    eta "a service" --service 1 --allow-scan --rate 3k
    eta "marked services" --marked --rate 3k
    eta "a scan without matches" --service 404 --allow-scan --rate 3k
}

parts="tls_and_socket acl_user full_memory marks_and_odd_names progress_and_priority twemproxy sentinel"
[ "${2:-}" != --long ] || parts="$parts memory_and_eta"
run_parts "$parts" sentinel "${2:-}"
finish
