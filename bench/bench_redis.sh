#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Deleting the statistics of one service among as many of others: drover against what a person would
# use, in one run, as ratios. Usage: bench_redis.sh BUILD DIR [KEYS] [ROUNDS]
set -eu
build=$(cd "$1" && pwd)
dir=$2
keys=${3:-1000000}
rounds=${4:-3}
here=$(cd "$(dirname "$0")" && pwd)
port=$("$here/../tests/support/ports.py")
mkdir -p "$dir"
redis-server --port "$port" --bind 127.0.0.1 --dir "$dir" --save "" --appendonly no >/dev/null &
server=$!
trap 'kill $server 2>/dev/null; rm -rf "$dir/data" "$dir/rdb"' EXIT
until [ "$(redis-cli -p "$port" ping 2>/dev/null)" = PONG ]; do sleep 0.1; done
export DROVER_DATA="$dir/data"
# Hours of 2015 on: 9,200 keys a year, metric and application; KEYS of service 1006, KEYS of others.
python3 - "$keys" >"$dir/fill" <<'P'
import datetime, sys
n = int(sys.argv[1])
out = sys.stdout.buffer
def put(key):
    k = key.encode()
    out.write(b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$1\r\n7\r\n" % (len(k), k))
start = datetime.datetime(2015, 1, 1)
hours = 8760
texts = []
for h in range(hours):
    t = start + datetime.timedelta(hours=h)
    texts.append(t.strftime("%Y%m%d") + t.strftime("%H%M%S").rstrip("0"))
for service in ("1006", "2007"):
    for i in range(n):
        put("stats/{service:%s}/cinstance:app%d/metric:m0/hour:%s" % (service, i // hours, texts[i % hours]))
P
# The layout says what is there, so that nobody is asked for keys that cannot be.
job() { # job IRREVERSIBLE
    python3 - "$1" "$port" "$(((keys + 8759) / 8760))" >"$dir/job.json" <<'P'
import json, sys
print(json.dumps({
    "kind": "redis.purge-stats", "store": "redis://127.0.0.1:" + sys.argv[2], "services": ["1006"],
    "applications": ["app%d" % i for i in range(int(sys.argv[3]))], "metrics": ["m0"],
    "from": "2015-01-01", "to": "2015-12-31T23:59:59Z", "strategy": "keys", "irreversible": sys.argv[1] == "yes",
    "partition_keys": 100000,
    "layout": {"prefix": "stats/", "sections": [
        {"path": "stats/{service:$service}/cinstance:$application/metric:$metric", "periods": ["hour"]}]}}))
P
}
refill() {
    redis-cli -p "$port" flushall sync >/dev/null
    redis-cli -p "$port" --pipe <"$dir/fill" >/dev/null
    # A single key that expires makes an archived purge ask for the expiry of every key.
    [ "${1:-}" != keys-archive-expiring ] || redis-cli -p "$port" set expiring 1 ex 3600 >/dev/null
    rm -rf "$dir/data"
}
left() { redis-cli -p "$port" del expiring >/dev/null && redis-cli -p "$port" dbsize; }
now() { date +%s.%N; }
server_cpu() { redis-cli -p "$port" info cpu | awk -F : '/^used_cpu_(sys|user):/ { sum += $2 } END { print sum }'; }
run() { # run NAME: seconds into $dir/NAME, and the server's processor seconds into $dir/NAME.cpu
    name=$1
    shift
    refill "$name"
    cpu=$(server_cpu)
    begin=$(now)
    "$@"
    end=$(now)
    echo "$cpu $(server_cpu)" | awk '{ printf "%.3f\n", $2 - $1 }' >>"$dir/$name.cpu"
    [ "$(left)" = "$keys" ] || { echo "bench_redis: $name left $(left) keys instead of $keys" >&2; exit 1; }
    echo "$begin $end" | awk '{ printf "%.3f\n", $2 - $1 }' >>"$dir/$name"
}
pipe() { redis-cli -p "$port" --scan --pattern 'stats/{service:1006}*' | xargs -n 500 redis-cli -p "$port" unlink >/dev/null; }
commands() { # commands NAME...: each of them for every 100 known keys
    python3 -c '
import sys
keys = [line[:-2] for line in sys.stdin.buffer if b"{service:1006}" in line]
for at in range(0, len(keys), 100):
    for name in sys.argv[1:]:
        words = [name.encode(), *keys[at:at + 100]]
        sys.stdout.buffer.write(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))
' "$@" <"$dir/fill"
}
# The limits: UNLINK alone, and after the MGET which shows that the keys are strings.
commands UNLINK >"$dir/bare.commands"
commands MGET UNLINK >"$dir/bare-checked.commands"
send() { redis-cli -p "$port" --pipe <"$dir/$1.commands" >/dev/null; }
drover() {
    if [ -z "${foreground:-}" ]; then
        "$build/drover" "$@" --yes --quiet >/dev/null
    else
        python3 "$here/redis_foreground.py" "$port" "$build/drover" "$@" --yes --quiet
    fi
}
by_keys() { drover run "$dir/job.json"; }
by_scan() { drover redis purge-stats --url "redis://127.0.0.1:$port" --service 1006 --strategy scan "$@"; }
by_match() { drover redis purge --url "redis://127.0.0.1:$port" --match 'stats/{service:1006}*' "$@"; }
each_purge() { # each_purge FUNCTION
    job yes
    "$1" keys by_keys
    job no
    "$1" keys-archive by_keys
    "$1" keys-archive-expiring by_keys
    "$1" scan by_scan --irreversible
    "$1" scan-archive by_scan
    "$1" match by_match --irreversible
    "$1" match-archive by_match
}
names="pipe bare bare-checked keys keys-archive keys-archive-expiring scan scan-archive match match-archive"
for name in $names; do rm -f "$dir/$name" "$dir/$name.cpu"; done
for _ in $(seq "$rounds"); do
    run pipe pipe
    run bare send bare
    run bare-checked send bare-checked
    each_purge run
done
median() { sort -n "$dir/$1" | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)] }'; }
p=$(median pipe)
u=$(median bare)
printf '%-28s %9s %12s %17s %16s %14s\n' "$keys of $((2 * keys)) keys" seconds keys/s "of redis-cli pipe" "of bare UNLINK" \
    "server CPU, s"
for name in $names; do
    awk -v n="$name" -v m="$(median "$name")" -v c="$(median "$name.cpu")" -v p="$p" -v u="$u" -v k="$keys" \
        'BEGIN { printf "%-28s %9.2f %12.0f %17.2f %16.2f %14.2f\n", n, m, k / m, p / m, u / m, c }'
done

# The way back: drover also reads every key again, and watches the server's memory.
python3 - "$port" "$here/../tests/support" "$dir/fill" >"$dir/restore.commands" <<'P'
import sys
sys.path.insert(0, sys.argv[2])
from redis_tool import Redis
server = Redis(int(sys.argv[1]))
payload = server.many([("SET", "sample", 7), ("DUMP", "sample"), ("DEL", "sample")])[1]
for line in open(sys.argv[3], "rb"):
    if b"{service:1006}" in line:
        sys.stdout.buffer.write(server.send("RESTORE", line[:-2], 0, payload))
P
put_back() { # put_back NAME COMMAND...: after a purge with archive
    name=$1
    shift
    refill "$name"
    by_keys
    begin=$(now)
    "$@"
    echo "$begin $(now)" | awk '{ printf "%.3f\n", $2 - $1 }' >>"$dir/$name"
    [ "$(left)" = $((2 * keys)) ] || { echo "bench_redis: $name gave $(left) keys" >&2; exit 1; }
}
job no
rm -f "$dir/restore" "$dir/rollback"
for _ in $(seq "$rounds"); do
    put_back restore send restore
    put_back rollback drover rollback 1
done
printf '%-28s %9s %12s %17s\n' "putting them back" seconds keys/s "of bare RESTORE"
for name in restore rollback; do
    awk -v n="$name" -v m="$(median "$name")" -v r="$(median restore)" -v k="$keys" \
        'BEGIN { printf "%-28s %9.2f %12.0f %17.2f\n", n, m, k / m, r / m }'
done

# drover holds back when the server has another client.
run_beside_client() {
    run "$@" >"$dir/felt"
    awk -v n="$1" -v p="$p" '$4 == 0 { printf "%-28s the machine was too noisy\n", n; exit }
        { printf "%-28s %9.2f %18.2f %13.3f %9.3f %8.2f %8d\n", n, $1, p / $1, $2, $3, $3 / $2, $4 }' "$dir/felt"
}
foreground=yes
printf '%-28s %9s %18s %13s %9s %8s %8s\n' "beside a client" seconds "of redis-cli pipe" "idle p99, ms" "p99, ms" "of idle" samples
each_purge run_beside_client
