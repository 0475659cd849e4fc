#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# A tenant's database in a sharded MongoDB cluster: a real one where there is one (support/mongo_server.sh says
# which), else the stand-in. Cases that need the stand-in's faults run only there, beside the others on a stand-in of
# their own. "defect:" names one of the defects of the rolling-drop script that this replaces.
# Usage: test_mongodb.sh [BUILD [faults]]
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"
. "$here/mongodb_lib.sh"
if [ "${2:-}" = faults ]; then
    . "$here/mongodb_faults.sh"
    finish
    exit
fi
faults=
if is_standin; then
    "$0" "$build" faults >"$top/faults.out" 2>&1 &
    faults=$!
fi

# --- bad configurations: the key's name, nothing done -----------------------------------------------
sample
whole=$(digest)
bad() { # bad KEY JSON [EXIT]
    printf '%s\n' "$2" >"$top/bad"
    expect "${3:-4}" "a bad $1" "$1" -- "$drover" mongodb drop --config "$top/bad" --live --yes
}
u='"mongo_uri": "'"$URI"'"'
t='"tenant_db_name": "'"$T"'"'
bad mongo_uri "{$t}"
bad mongo_uri "{$t, \"mongo_uri\": \"http://x\"}"
bad mongo_uri_env "{$t, \"mongo_uri_env\": \"DROVER_NO_SUCH\"}"
bad mongo_uri_file "{$t, \"mongo_uri_file\": \"$top/none\"}"
bad tenant_db_name "{$u}"
bad database "{$u, \"tenant_db_name\": \"a b\"}"
bad tenant_db_name "{$u, \"tenant_db_name\": 7}"
bad config_db_name "{$u, $t, \"config_db_name\": 7}"
bad status_database "{$u, $t, \"alcatraz_db_name\": \"$T\"}" 3
bad log_level "{$u, $t, \"log_level\": \"LOUD\"}"
bad dry_run "{$u, $t, \"dry_run\": \"no\"}"
bad deletes_per_batch "{$u, $t, \"deletes_per_batch\": 0}"
bad concurrent_deletion_enabled "{$u, $t, \"concurrent_deletion_enabled\": 1}"
bad writeConcern.w "{$u, $t, \"writeConcern\": {\"w\": 0}}"
bad jj "{$u, $t, \"writeConcern\": {\"jj\": true}}"
bad rebalance_check_seconds "{$u, $t, \"rebalance_check_seconds\": 0}"
bad collections "{$u, $t, \"collections\": \"ranged\"}"
bad filter "{$u, $t, \"filter\": {\"k\": 1}}"
bad filter "{$u, $t, \"collections\": [\"ranged\"], \"filter\": {}}" 3
bad '\$where' "{$u, $t, \"collections\": [\"ranged\"], \"filter\": {\"\$where\": \"1\"}}" 3
bad delete_per_batch "{$u, $t, \"delete_per_batch\": 10}"
bad bad "{$u, $t"
conf other '"config_uri": "'"$URI"'", "config_uri_env": "X"'
expect 4 "one URI in two ways" 'config_uri' -- drop other
conf missing '"collections": ["nosuch"]'
expect 11 "a collection that is not there" 'nosuch' -- drop missing
conf view '"collections": ["seen"]'
expect 3 "a view is refused by name" 'view' -- drop view
conf system '"collections": ["system.views"]'
expect 3 "a system collection is refused by name" 'system' -- drop system
truth "nothing was stored" [ ! -e "$DROVER_DATA/queue.db" ]
same "and nothing touched" "$(digest)" "$whole"

# --- secrets -----------------------------------------------------------------------------------------
rm -f "$top/drop.log"
for uri in mongo_uri config_uri status_uri; do
    [ $uri = mongo_uri ] && own= || own="\"mongo_uri\": \"$URI\","
    echo "{$own \"$uri\": \"mongodb://boss:s3cret@127.0.0.1:1/?serverSelectionTimeoutMS=200\", $t,
        \"alcatraz_db_name\": \"$S\", \"log_file\": \"$top/drop.log\", \"log_level\": \"DEBUG\"}" >"$top/secret"
    expect 5 "a cluster that is not there ($uri)" '127.0.0.1:1' -- "$drover" mongodb drop --config "$top/secret" --live --yes
    truth "the password is not shown ($uri)" [ -z "$(grep s3cret "$out" "$top/drop.log")" ]
done
truth "the log has it, redacted" grep -q '127.0.0.1:1' "$top/drop.log"
if is_standin; then # its logins fail
    expect 5 "a wrong password" -- "$drover" mongodb drop --uri "mongodb://boss:s3cret@$ROUTER" --database "$T" --yes
    truth "is not shown either" [ -z "$(grep s3cret "$out")" ]
fi

# --- the dry run ---------------------------------------------------------------------------------------
# defect: loops for ever in a dry run; system collections and views not told apart
conf plan
expect 0 "a dry run by default" 'ranged +shard-range +high' -- timeout 20 "$drover" mongodb drop --config "$top/plan"
truth "hashed keys" grep -Eq 'hashed +shard-hashed +medium' "$out"
truth "unsharded" grep -Eq 'plain +scan +low' "$out"
truth "views are left alone" grep -q 'a view holds no documents: left alone' "$out"
truth "system collections are left alone" grep -q 'belongs to the database system: left alone' "$out"
truth "chunks with their bounds" grep -Eq "compound +$B +2 +\(1, 100\) +\(1, 200\)" "$out"
truth "the log says what it was and how long" grep -q 'dry_run=yes' "$top/drop.log"
same "nothing is touched" "$(digest)" "$whole"
truth "no operation" [ ! -e "$DROVER_DATA/queue.db" ]
same "no status documents" "$($tool status "$S" "$T")" ""
conf not_dry '"dry_run": true'
expect 3 "a live run needs the name or --yes" -- "$drover" mongodb drop --config "$top/plan" --live
same "still nothing is touched" "$(digest)" "$whole"

# --- live: all kinds of keys, exact counts, undo byte for byte ----------------------------------------------
# defect: compares hashes with values; first field of a compound key only; passes a limit that drivers reject
drop plan --report "$top/report" >"$out" 2>&1
same "everything goes" $? 0
same "every document is gone" "$(left)" 0
each() { # each COLL A-COUNT A-CHUNKS B-COUNT B-CHUNKS: status documents with exact counts
    same "$1 on $A" "$(status_of "$1" "$A")" "completed $2/$2 $3/$3 -"
    same "$1 on $B" "$(status_of "$1" "$B")" "completed $4/$4 $5/$5 -"
}
each ranged 302 2 301 1
each compound 200 2 100 1
hashed_a=$(status_of hashed "$A" | sed 's/[^ ]* \([0-9]*\).*/\1/')
hashed_b=$(status_of hashed "$B" | sed 's/[^ ]* \([0-9]*\).*/\1/')
same "hashed on both" $((hashed_a + hashed_b)) 603
same "mixed types on $A" "$(status_of mixed "$A" | cut -d/ -f1)" "completed 24"
same "mixed types on $B" "$(status_of mixed "$B" | cut -d' ' -f1,2)" "completed 22/22"
same "unsharded on its primary" "$(status_of plain "$A")" "completed 321/321 1/1 -"
same "and nowhere else" "$(status_of plain "$B")" ""
truth "the view stays" [ -n "$(digest seen)" ]
truth "the report has the sum" grep -Eq '"(done|deleted)": *1873' "$top/report"
truth "the log has the end" grep -q 'run ends op=1' "$top/drop.log"

# completed shards are skipped only while they are empty
expect 0 "completed ones are skipped, with a warning" 'completed' -- "$drover" mongodb drop --config "$top/plan"
$tool fill "$T" ranged 0 2 '{"k": "$n"}'
expect 0 "the same job on the next night" -- drop plan
same "it takes what was written since" "$(left)" 0
expect 0 "--again walks the empty ones too" 'erase .*hashed' -- "$drover" mongodb drop --config "$top/plan" --again

# --- undo --------------------------------------------------------------------------------------------------
expect 0 "rollback" -- "$drover" rollback 1 --yes --quiet
same "every byte, index and option is back" "$(digest)" "$whole"

# --- kill -9 in the middle of a chunk, in the rollback too --------------------------------------------------------
# defect: re-initialises status before reading it, so it never resumes
fresh
$tool drop "$S"
conf slow '"collections": ["ranged", "hashed"]' 20
start_drop slow --rate 300
truth "documents go" until_true 20 done_at_least 1 150
die
half=$(left ranged hashed)
truth "half way" [ "$half" -gt 100 ] && [ "$half" -lt 1100 ]
expect 0 "tune" -- "$drover" tune 1 --rate 0
expect 0 "run goes on inside the chunk" -- "$drover" run 1 --yes --quiet
same "nothing is left" "$(left ranged hashed)" 0
each ranged 302 2 301 1
same "the others are whole" "$(digest plain)" "$(echo "$whole" | grep '^plain ')"
start "$drover" rollback 1 --yes --quiet
truth "documents come back" until_true 20 sh -c "[ \$($tool count $T hashed) -gt 60 ]"
die
"$drover" rollback 1 --yes --quiet >"$out" 2>&1
truth "a killed rollback goes on" [ $? = 0 ] || grep -q 'rolled back' "$out"
same "every byte is back" "$(digest)" "$whole"
# The same configuration once more, without a number, on a new data folder: what is completed is left out.
conf parts '"collections": ["compound"]'
expect 0 "one collection" -- drop parts
rm -rf "$DROVER_DATA"
conf rest '"collections": ["compound", "mixed"]'
expect 0 "the same place from a new data folder" -- drop rest
same "both are empty" "$(left compound mixed)" 0
same "one operation for the rest only" "$("$drover" status 1 --json | sed -n 's/.*"done": \([0-9]*\).*/\1/p' | head -n 1)" 46

# --- chunks that move and split while it runs ----------------------------------------------------------------
sample
# MaxKey, which no upper bound includes, is erased too (where the router accepts it: not up to 4.2).
$tool run "$T" '{"delete": "mixed", "deletes": [{"q": {"_id": {"$in": ["19.0", "19.1", "20.0", "20.1"]}}, "limit": 0}]}' >/dev/null
conf mixed '"collections": ["mixed"]'
expect 0 "a chunk with MaxKey only" -- drop mixed
same "its documents are gone" "$(left mixed)" 0
fresh
$tool drop "$S"
conf ranged '"collections": ["ranged", "compound"]' 20
start_drop ranged --rate 300
truth "documents go" until_true 20 done_at_least 1 60
admin '{"split": "'$T'.ranged", "middle": {"k": 150}}' '{"moveChunk": "'$T'.ranged", "find": {"k": 200}, "to": "'$B'"}' \
    '{"split": "'$T'.ranged", "middle": {"k": 500}}' '{"moveChunk": "'$T'.ranged", "find": {"k": 550}, "to": "'$A'"}'
$tool fill "$T" ranged 10000 3 '{"k": 0.5}'
expect 0 "tune" -- "$drover" tune 1 --rate 0
ends "a chunk moves away, one comes, one splits, documents appear behind the cursor" 0
same "nothing is left" "$(left ranged compound)" 0
same "nothing is counted twice" "$("$drover" status 1 --json | sed -n 's/.*"done": \([0-9]*\).*/\1/p' | head -n 1)" 906
expect 0 "rollback to where the keys live now" -- "$drover" rollback 1 --yes --quiet
same "all is back" "$(left ranged compound)" 906

# --- the balancer ----------------------------------------------------------------------------------------------
sample
update() { # update COLL CHANGE: somebody else changes config.collections
    $tool run config '{"update": "collections", "updates": [{"q": {"_id": "'"$T.$1"'"}, "u": '"$2"'}], "writeConcern": {"w": "majority"}}' >/dev/null
}
update compound '{"$set": {"noBalance": true}}'
conf still '"collections": ["ranged", "compound"]' 20
start_drop still --rate 200 --stop-balancer
truth "documents go" until_true 20 done_at_least 1 60
same "balancing rests" "$(no_balance ranged)" '"noBalance": true'
die
same "kill -9 leaves it so" "$(no_balance ranged)" '"noBalance": true'
expect 0 "stop" -- "$drover" stop 1 --yes
timeout 30 "$drover" run 1 --yes --quiet >"$out" 2>&1
same "the next drover on that folder balances again" "$(no_balance ranged)" ""
same "what somebody else had stopped stays so" "$(no_balance compound)" '"noBalance": true'
sample
conf still '"collections": ["ranged"], "stop_balancer": true'
expect 0 "with the balancer stopped" -- drop still
same "it is put back at the end" "$(no_balance ranged)" ""

# --- the emptied collections and the database -----------------------------------------------------------------
sample
$tool run "$T" '{"drop": "seen"}' '{"drop": "system.views"}' >/dev/null
whole=$(digest)
conf all '"drop_when_empty": true'
expect 0 "dropped when empty" -- drop all
same "the collections are gone, and the database" "$(digest)" ""
same "nobody shards it any more" "$($tool count config collections '{"_id": "'$T'.ranged", "dropped": {"$ne": true}}')" 0
expect 0 "rollback" -- "$drover" rollback 1 --yes --quiet
same "documents, indexes, options and shard keys are back" "$(digest)" "$whole"

# --- filters: one for each strategy ------------------------------------------------------------------------------
filter() { # filter STRATEGY COLL JSON LEFT [OPTION...]
    strategy=$1
    coll=$2
    json=$3
    rest=$4
    shift 4
    fresh
    before=$(digest "$coll")
    conf filter '"collections": ["'"$coll"'"], "filter": '"$json"
    expect 0 "filter: $strategy" "$coll +$strategy " -- "$drover" mongodb drop --config "$top/filter" --dry-run "$@"
    expect 0 "filter: $strategy, live" -- drop filter "$@"
    same "filter: $strategy, the rest stays" "$(count "$coll")" "$rest"
    same "filter: $strategy, none that matches" "$(count "$coll" "$json")" 0
    expect 0 "filter: $strategy, rollback" -- "$drover" rollback 1 --yes --quiet
    same "filter: $strategy, every byte is back" "$(digest "$coll")" "$before"
}
filter shard-range ranged '{"k": {"$gte": 100, "$lt": 350}}' 353
filter shard-range ranged '{"k": "zz"}' 602
filter broadcast ranged '{"k": null}' 602 --allow-scan
filter shard-hashed hashed '{"k": {"$in": [7, 8, 300]}}' 600
filter indexed plain '{"g": {"$lt": 5}}' 301
filter scan plain '{"r": {"$exists": false}}' 300 --allow-scan
filter broadcast ranged '{"_id": {"$in": [3, 400, -2]}}' 600 --allow-scan
filter indexed plain '{"g": 7, "r": {"$exists": true}}' 318
conf scan '"collections": ["plain"], "filter": {"r": {"$exists": false}}'
expect 3 "a scan needs consent" 'allow_scan' -- drop scan
conf broadcast '"collections": ["ranged"], "filter": {"_id": 3}'
expect 3 "a broadcast needs consent" 'allow_scan' -- drop broadcast
conf every '"collections": ["plain"], "filter": {"_id": {"$exists": true}}'
expect 3 "a filter that matches everything needs consent" 'whole' -- drop every --allow-scan
# values of another type than their field's, and the clock
fresh
$tool fill "$T" typed 0 6 '{"n": "$n", "old": true, "at": {"$date": {"$numberLong": "1000"}}}'
$tool fill "$T" typed 6 2 '{"n": "$n", "old": false, "at": {"$date": {"$numberLong": "9000000000000"}}}'
typed() { conf typed '"collections": ["typed"], "filter": '"$1"; }
typed '{"at": {"$lt": "2020-01-01"}}'
expect 4 "text against dates" '"at" is of type date' -- drop typed --allow-scan
typed '{"$or": [{"n": {"$lt": "1"}}, {"n": {"$in": ["1"]}}]}'
expect 0 "numbers in quotes" -- drop typed --allow-scan
same "they are converted" "$(count typed)" 6
printf '{"kind": "purge", "store": "%s", "database": "%s", "collection": "typed", "allow_scan": true,
    "filter": {"n": {"ge": "5"}, "old": true}}' "$URI" "$T" >"$top/neutral"
expect 0 "a neutral filter" -- "$drover" run "$top/neutral" --yes --quiet
same "its values are converted too" "$(count typed)" 5
typed '{"$expr": {"$lt": ["$at", "$$NOW"]}}'
expect 0 "the plan shows the moment" 'date":"2[0-9-]+T' -- "$drover" mongodb drop --config "$top/typed" --allow-scan
expect 0 "a filter with the clock" -- drop typed --allow-scan
same "the future stays" "$(count typed)" 2
expect 0 "nothing is due" -- drop typed --allow-scan
$tool run "$T" '{"drop": "typed"}' >/dev/null
# with a temporary index, killed while it is there
fresh
$tool drop "$S"
indexes() { $tool run "$T" '{"listIndexes": "'"$1"'"}' | grep -o '"name": "drover[^"]*"'; }
before=$(digest hashed)
conf temp '"collections": ["hashed"], "filter": {"v": {"$lt": 2}, "k": {"$lt": 200}}, "temp_index": true' 20
start_drop temp --rate 150
truth "documents go" until_true 20 done_at_least 1 40
truth "the index is there" [ -n "$(indexes hashed)" ]
die
"$drover" tune 1 --rate 0 >/dev/null
expect 0 "after kill -9 it goes on" -- "$drover" run 1 --yes --quiet
same "the index is removed" "$(indexes hashed)" ""
same "what matched is gone" "$(count hashed)" 403
expect 0 "rollback" -- "$drover" rollback 1 --yes --quiet
same "every byte is back" "$(digest hashed)" "$before"
same "a job with a filter writes no status documents" "$($tool status "$S" "$T")" ""

if [ -z "$faults" ]; then
    $tool drop "$T" "$S"
    finish
    exit
fi
wait "$faults"
sed '$d' "$top/faults.out"
counts=$(sed -n '$s/^\([0-9]*\) passed, \([0-9]*\) failed$/\1 \2/p' "$top/faults.out")
truth "the part with the stand-in's faults ends" [ -n "$counts" ]
if [ -z "$counts" ]; then
    tail -n 1 "$top/faults.out"
    counts="0 0"
fi
passed=$((passed + ${counts% *}))
failed=$((failed + ${counts#* }))
finish
