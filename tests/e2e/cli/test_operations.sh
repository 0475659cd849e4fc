#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The promises of docs/operating/operations.md: dates in plans and questions, nothing due, idempotency keys,
# pauses, the speed of a rollback, and runs beside a daemon.
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib.sh"
cd "$top" || exit 1
export TZ=UTC
limit_s=120
day='[0-9]{4}-[0-9]{2}-[0-9]{2}'

d() { timeout "$limit_s" "$drover" "$@"; }
eventually() { until_true "$limit_s" "$@"; }
has() { grep -Eq -- "$1" "${2:-$out}"; }
rows() { sqlite3 -cmd '.timeout 60000' "${1:-app.db}" 'SELECT count(*) FROM s'; }
fill() { # 1,000 rows, of which the job selects 600
    sqlite3 -cmd '.timeout 60000' "${1:-app.db}" 'CREATE TABLE IF NOT EXISTS s(id INTEGER PRIMARY KEY, e INTEGER);
        CREATE INDEX IF NOT EXISTS i ON s(e);
        INSERT OR IGNORE INTO s SELECT value, value FROM generate_series(1, 1000)'
}
start() { # start ARGUMENTS...: in the background, with its output in run.out
    "$drover" "$@" >run.out 2>&1 &
    pid=$!
    pids="$pids $pid"
}
ended() { # ended EXIT "what"
    code=0
    wait "$pid" || code=$?
    same "$2" "$code" "$1"
}
purge='"kind":"purge","store":"sqlite:app.db","database":"main","collection":"s","filter":{"e":{"lt":601}}'
job fast "{$purge}"
job slow "{$purge,\"tuning\":{\"rate\":1}}"
window=$(date -d '-1 hour' +%H:00)-$(date -d '+3 hours' +%H:00)
job quiet "{$purge,\"tuning\":{\"quiet\":[\"$window\"]}}"
fill

# --- plans and questions --------------------------------------------------------------------------------
expect 0 "a plan shows its moment" "^as of: $day" -- d plan quiet --save --verbose
truth "the end of its archive" has "^archive: .*\\b30 days.*$day"
truth "and the end of the quiet hours" has "^quiet hours: .*$day.${window#*-}:00"
moment=$(grep '^as of' "$out")
expect 3 "the question for a stored plan shows its filter" '^where .*601' -- \
    python3 "$here/confirm.py" no "$drover" run 1
truth "and the moment it was planned" grep -qF "$moment" "$out"
sqlite3 "$DROVER_DATA/queue.db" "UPDATE texts SET summary_json = json_remove(summary_json, '$.scope')"
expect 3 "a plan stored without a scope shows its job" '^filter: .*601' -- \
    python3 "$here/confirm.py" no "$drover" run 1
expect 3 "--quiet keeps the scope in the question" '^archive: .*\b30 days' -- \
    python3 "$here/confirm.py" no "$drover" run fast --quiet

# --- idempotency keys and nothing due -------------------------------------------------------------------
fresh
expect 0 "a run with a key" -- d run fast --yes --idempotency-key monday
expect_json 0 "its repeat finds the operation" '.id == 1' -- d run fast --yes --idempotency-key monday
expect_error 4 "another job with that key" EXISTS '"monday"' -- d run slow --yes --idempotency-key monday
job none '{"kind":"table.drop","table":"absent","if_exists":true}'
for verb in run submit; do
    expect 0 "$verb: nothing due needs no --yes" 'table.drop.*absent' -- d "$verb" none --idempotency-key tuesday
    same "$verb: in one line" "$(wc -l <"$out")" 1
    expect 0 "$verb: as JSON" '"nothing_due": true' -- d "$verb" none --json
done
expect_json 0 "plan --save with nothing due" '.nothing_due' -- d plan none --save
expect 0 "nothing due, quietly" -- d run none --quiet --report report.json
truth "prints nothing" [ ! -s "$out" ]
truth "and reports success" has '"status": *"done"' report.json
expect 11 "none of these was stored" -- d status 2
fill
expect_json 0 "the key is still free" '.operation == 2' -- d submit fast --yes --idempotency-key tuesday
fresh
for night in 1 2; do
    fill
    expect 0 "sql purge --order-by, night $night" -- d sql purge --url sqlite:app.db --table s --where 'e < 9' --order-by e --yes
    same "deletes on night $night" "$(rows)" 992
done

# --- pause and rollback ---------------------------------------------------------------------------------
fresh
fill
start run slow --yes
truth "it runs" eventually done_at_least 1 1
expect 6 "a second job is told about submit" 'drover submit' -- d run fast --yes
expect 0 "pause" -- d pause 1 --note lunch
truth "the run gives the reason" eventually has 'lunch.*drover resume 1' run.out
expect 0 "tune" -- d tune 1 --rate 0
expect_json 0 "run in another terminal resumes and follows" '.status == "done"' -- d run 1
ended 0 "the first run went on to the end"
same "and erased the rows" "$(rows)" 400

fresh
fill
start run slow --yes
truth "it runs again" eventually done_at_least 1 1
expect 0 "set a limit" -- d tune 1 --max-items 500 --rate 0
ended 8 "a run that pauses itself ends"
expect 0 "throttle the purge" -- d tune 1 --rate 1 --quiet-hours "$window"
start rollback 1 --yes --throttled
truth "a throttled rollback keeps the quiet hours" eventually has "$day.${window#*-}:00" run.out
kill "$pid"
ended 130 "and can be interrupted"

# --- beside a daemon, which has another app.db in its working directory ---------------------------------
fresh
fill
mkdir elsewhere
fill elsewhere/app.db
(cd elsewhere && exec "$drover" serve --listen 127.0.0.1:0) >serve.out 2>&1 &
daemon=$!
pids="$pids $daemon"
truth "the daemon starts" eventually has 'daemon at' "$DROVER_DATA/owner.lock"
url=$(sed 's/.*daemon at //' "$DROVER_DATA/owner.lock")
expect 0 "run follows the daemon" 'submit.*--server' -- d run fast --yes --report report.json
same "in the file that was planned" "$(rows) $(rows elsewhere/app.db)" "400 1000"
truth "with a report" has '"operation": *1' report.json
expect 0 "a rollback at its own rate" -- d rollback 1 --yes --rate 50000
expect 0 "keeps that rate" '"throttle_rollback": true' -- d tune 1 --json

start run slow --yes
truth "the daemon works on it" eventually done_at_least 2 1
expect 0 "set a limit there" -- d tune 2 --max-items 500 --rate 0
ended 8 "following ends at a limit too"
expect 0 "throttle that purge" -- d tune 2 --rate 1 --quiet-hours "$window"
expect 0 "limit, rate and quiet hours do not hold up its rollback" -- d rollback 2 --yes
same "all rows are back" "$(rows)" 1000

expect_json 0 "run --server follows to the end" '.status == "done" and .items.done == 600' -- \
    d run fast --yes --server "$url" --idempotency-key k
same "its paths are the daemon's" "$(rows) $(rows elsewhere/app.db)" "1000 400"
expect_json 0 "the key reaches the daemon" '(.operation // .id) == 3' -- d submit fast --yes --server "$url" --idempotency-key k
expect_json 0 "nothing due at the daemon" '.nothing_due' -- d run none --yes --server "$url"
: >node.db
expect_json 0 "a table job goes to the daemon" '.status == "done"' -- \
    d table create logs --columns 'id BIGINT PRIMARY KEY' --shards 1 --rf 1 --node sqlite:node.db --yes
expect 0 "and makes the table here" 'logs_s0' -- sqlite3 node.db .tables
expect 3 "its question shows the hold" "^grace period: .*\\b90 minutes.*$day" -- \
    python3 "$here/confirm.py" no "$drover" table drop logs --grace-period 90min

start run slow --yes
truth "one more runs" eventually done_at_least 5 1
kill "$daemon"
wait "$daemon"
ended 1 "following ends when the daemon does"
truth "and says how to go on" has 'drover run 5' run.out
expect 0 "a table's plan shows the hold" "^grace period: .*\\b7 days.*$day" -- d table drop logs --grace-period 7d --dry-run
finish
