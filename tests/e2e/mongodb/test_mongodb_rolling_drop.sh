#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: core
# A tenant's database in a sharded MongoDB cluster. "defect:" names one of the defects of the rolling-drop script that
# drover replaces. Usage: test_mongodb_rolling_drop.sh [BUILD]
# That script also found chunks by ns only. Every run here shows otherwise, because 8.0's chunks name a uuid, and
# adapters/mongodb/test_mongodb_layout.c has both forms.
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib.sh"
. "$here/mongodb_lib.sh"

# --- bad configurations: the key's name, nothing done -----------------------------------------------
sample 600
whole=$(digest)
bad() { # bad KEY JSON [EXIT CODE]
    printf '%s\n' "$2" >"$top/bad"
    expect_error "${3:-4}" "a bad $1" "${4:-INPUT}" "$1" -- "$drover" mongodb drop --config "$top/bad" --live --yes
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
bad status_database "{$u, $t, \"alcatraz_db_name\": \"$T\"}" 3 REFUSED
bad log_level "{$u, $t, \"log_level\": \"LOUD\"}"
bad dry_run "{$u, $t, \"dry_run\": \"no\"}"
bad deletes_per_batch "{$u, $t, \"deletes_per_batch\": 0}"
bad concurrent_deletion_enabled "{$u, $t, \"concurrent_deletion_enabled\": 1}"
bad writeConcern.w "{$u, $t, \"writeConcern\": {\"w\": 0}}"
bad jj "{$u, $t, \"writeConcern\": {\"jj\": true}}"
bad rebalance_check_seconds "{$u, $t, \"rebalance_check_seconds\": 0}"
bad collections "{$u, $t, \"collections\": \"ranged\"}"
bad filter "{$u, $t, \"filter\": {\"k\": 1}}"
bad filter "{$u, $t, \"collections\": [\"ranged\"], \"filter\": {}}" 3 REFUSED
bad '\$where' "{$u, $t, \"collections\": [\"ranged\"], \"filter\": {\"\$where\": \"1\"}}" 3 REFUSED
bad delete_per_batch "{$u, $t, \"delete_per_batch\": 10}"
bad bad "{$u, $t"
conf other '"config_uri": "'"$URI"'", "config_uri_env": "X"'
expect_error 4 "one URI in two ways" INPUT 'config_uri' -- drop other
conf missing '"collections": ["nosuch"]'
expect_error 11 "a collection that is not there" NOT_FOUND 'nosuch' -- drop missing
conf view '"collections": ["seen"]'
expect_error 3 "a view is refused by name" REFUSED "$T.seen" 'view' -- drop view
conf system '"collections": ["system.views"]'
expect_error 3 "a system collection is refused by name" REFUSED 'system.views' -- drop system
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

# --- the dry run ---------------------------------------------------------------------------------------
# defect: loops for ever in a dry run; system collections and views not told apart
conf plan
part() { printf '(.parts[] | select(.collection == "%s"))' "$T.$1"; } # part COLL: a filter for its part of the plan
expect_json 0 "a dry run by default" "$(part ranged)"' | [.strategy, .efficiency] == ["shard-range", "high"]' -- \
    timeout 300 "$drover" mongodb drop --config "$top/plan"
holds "hashed keys" "$(part hashed)"' | [.strategy, .efficiency] == ["shard-hashed", "medium"]'
holds "unsharded" "$(part plain)"' | [.strategy, .efficiency] == ["scan", "low"]'
holds "views are left alone" "$(part seen)"' | .steps == 0 and (.warning | test("view"))'
holds "system collections are left alone" "$(part system.views)"' | .steps == 0 and (.warning | test("system"))'
expect 0 "chunks with their bounds" "compound +$B +2 +\(1, 100\) +\(1, 200\)" -- "$drover" mongodb drop --config "$top/plan"
truth "the log says what it was and how long" grep -q 'dry_run=yes' "$top/drop.log"
same "nothing is touched" "$(digest)" "$whole"
truth "no operation" [ ! -e "$DROVER_DATA/queue.db" ]
same "no status documents" "$($tool status "$S" "$T")" ""
expect_error 3 "a live run needs the name or --yes" REFUSED '--yes' -- "$drover" mongodb drop --config "$top/plan" --live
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
expect_json 0 "completed ones are skipped, with a warning" "$(part hashed)"' | .steps == 0 and (.warning | test("--again"))' -- \
    "$drover" mongodb drop --config "$top/plan"
$tool fill "$T" ranged 0 2 '{"k": "$n"}'
expect 0 "the same job on the next night" -- drop plan
same "it takes what was written since" "$(left)" 0
expect_json 0 "--again walks the empty ones too" "$(part hashed)"' | .steps > 0' -- "$drover" mongodb drop --config "$top/plan" --again

# --- undo --------------------------------------------------------------------------------------------------
expect 0 "rollback" -- "$drover" rollback 1 --yes --quiet
same "every byte, index and option is back" "$(digest)" "$whole"

# --- kill -9 in the middle of a chunk, in the rollback too --------------------------------------------------------
# defect: re-initialises status before reading it, so it never resumes
forget
conf slow '"collections": ["ranged", "hashed"]' 20
killed_at erase.after@8 drop slow
half=$(left ranged hashed)
truth "half way: $half of 1206 are left" [ $((half > 1000 && half < 1206)) = 1 ]
expect 0 "run goes on inside the chunk" -- "$drover" run 1 --yes --quiet
same "nothing is left" "$(left ranged hashed)" 0
each ranged 302 2 301 1
same "the others are whole" "$(digest plain)" "$(echo "$whole" | grep '^plain ')"
killed_at restore.after@3 "$drover" rollback 1 --yes --quiet
half=$(left ranged hashed)
truth "half way: $half of 1206 are back" [ $((half > 0 && half < 1206)) = 1 ]
expect 0 "a killed rollback goes on" -- "$drover" rollback 1 --yes --quiet
same "every byte is back" "$(digest)" "$whole"
# The same configuration once more, without a number, on a new data folder: what is completed is left out.
conf parts '"collections": ["compound"]'
expect 0 "one collection" -- drop parts
rm -rf "$DROVER_DATA"
conf rest '"collections": ["compound", "mixed"]'
expect 0 "the same place from a new data folder" -- drop rest
same "both are empty" "$(left compound mixed)" 0
same "one operation for the rest only" "$(items_done 1)" 46

# --- MaxKey, which no upper bound includes, is erased too (where the router accepts it: not up to 5.0) ---------
forget
$tool refill "$T" 600 compound mixed
$tool run "$T" '{"delete": "mixed", "deletes": [{"q": {"_id": {"$in": ["19.0", "19.1", "20.0", "20.1"]}}, "limit": 0}]}' >/dev/null
conf mixed '"collections": ["mixed"]'
expect 0 "a chunk with MaxKey only" -- drop mixed
same "its documents are gone" "$(left mixed)" 0
$tool refill "$T" 600 mixed

# --- the balancer ----------------------------------------------------------------------------------------------
forget
set_no_balance() { # set_no_balance COLL OPERATOR: somebody else changes config.collections
    admin '{"update": "collections", "$db": "config", "writeConcern": {"w": "majority"},
        "updates": [{"q": {"_id": "'"$T.$1"'"}, "u": {"'"$2"'": {"noBalance": true}}}]}'
}
set_no_balance compound '$set'
conf still '"collections": ["ranged", "compound"]' 20
start_drop still --rate 2 --stop-balancer
truth "documents go" until_true 60 done_at_least 1 1
same "balancing rests" "$(no_balance ranged)" '"noBalance": true'
die
same "kill -9 leaves it so" "$(no_balance ranged)" '"noBalance": true'
expect 0 "stop" -- "$drover" stop 1 --yes
expect 0 "tune" -- "$drover" tune 1 --rate 0
timeout 300 "$drover" run 1 --yes --quiet >"$out" 2>&1
same "the next drover on that folder balances again" "$(no_balance ranged)" ""
same "what somebody else had stopped stays so" "$(no_balance compound)" '"noBalance": true'
set_no_balance compound '$unset'
forget
$tool refill "$T" 600 ranged
conf still '"collections": ["ranged"], "stop_balancer": true'
expect 0 "with the balancer stopped" -- drop still
same "it is put back at the end" "$(no_balance ranged)" ""

# --- the emptied collections and the database -----------------------------------------------------------------
forget
$tool refill "$T" 600 ranged compound
$tool run "$T" '{"drop": "seen"}' '{"drop": "system.views"}' >/dev/null
whole=$(digest)
conf all '"drop_when_empty": true'
expect 0 "dropped when empty" -- drop all
same "the collections are gone, and the database" "$(digest)" ""
same "nobody shards it any more" "$($tool count config collections '{"_id": "'$T'.ranged", "dropped": {"$ne": true}}')" 0
expect 0 "rollback" -- "$drover" rollback 1 --yes --quiet
same "documents, indexes, options and shard keys are back" "$(digest)" "$whole"

[ "$KIND" != given ] || $tool drop "$T" "$S"
finish
