#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The edges of a rolling drop: single and huge documents, write concerns, what is left behind, and the layout after a
# rollback. Runs on a real cluster where there is one. Usage: test_mongodb_remains.sh [BUILD]
# shellcheck disable=SC2016,SC2119 # dollars in quotes belong to MongoDB; digest needs no argument
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"
. "$here/mongodb_lib.sh"
erase() { fresh && "$drover" mongodb drop --uri "$URI" --database "$T" --yes "$@"; }
move() { admin '{"moveChunk": "'$T'.ranged", "find": {"k": '"$1"'}, "to": "'"$2"'", "_waitForDelete": '"$3"'}'; }
places() { $tool places "$T" ranged hashed compound mixed; }
sample 60

# --- a write concern that can never be met
for w in 40 '"nosuch"'; do
    expect 3 "w: $w is refused by the plan" 'never be met' -- erase --dry-run --write-concern '{"w": '"$w"'}'
done

# --- chunks, their shards and zones come back
admin '{"addShardToZone": "'"$B"'", "zone": "drover_test"}' '{"split": "'$T'.hashed", "middle": {"k": {"$numberLong": "7"}}}' \
    '{"updateZoneKeyRange": "'$T'.ranged", "min": {"k": 30}, "max": {"k": {"$maxKey": 1}}, "zone": "drover_test"}'
admin '{"shardCollection": "'$T'.by_id", "key": {"_id": 1}}'
$tool fill "$T" by_id 0 150
# A default collation, two indexes on the shard key, a validator that is newer than the documents, and noBalance.
admin '{"create": "strict", "$db": "'$T'", "collation": {"locale": "en", "strength": 2}}' \
    '{"shardCollection": "'$T'.strict", "key": {"k": 1}, "collation": {"locale": "simple"}}' \
    '{"createIndexes": "strict", "$db": "'$T'", "indexes": [{"key": {"k": 1}, "name": "any_case"}]}' \
    '{"update": "collections", "$db": "config", "writeConcern": {"w": "majority"},
      "updates": [{"q": {"_id": "'$T'.strict"}, "u": {"$set": {"noBalance": true}}}]}'
$tool fill "$T" strict 0 150 '{"k": "$n"}'
admin '{"collMod": "strict", "$db": "'$T'", "validator": {"k": -1}, "validationLevel": "strict", "validationAction": "error"}'
# Operators that look like values of extended JSON.
admin '{"create": "typed", "$db": "'$T'", "validator": {"name": {"$regex": "^a", "$ne": "ab"}, "n": {"$numberLong": "1"}}}' \
    '{"createIndexes": "typed", "$db": "'$T'",
      "indexes": [{"key": {"at": 1}, "name": "dated", "partialFilterExpression": {"at": {"$type": "date"}}}]}'
whole=$(digest)
placed=$(places)
expect 0 "drop the collections" -- erase --drop-when-empty
same "chunks and zones are gone" "$(places)" ""
start "$drover" rollback 1 --yes --quiet
has_places() { [ -n "$(places)" ]; }
truth "the rollback begins" until_true 20 has_places
die
status_is 1 'rolled back' || expect 0 "it goes on after kill -9" -- "$drover" rollback 1 --yes --quiet
same "chunks, shards and zones are back" "$(places)" "$placed"
same "and the documents" "$(digest)" "$whole"
same "noBalance is back where it was set" "$(no_balance strict)/$(no_balance ranged)" '"noBalance": true/'
expect 0 "drop one again" -- erase --drop-when-empty --collection ranged
admin '{"removeShardFromZone": "'"$B"'", "zone": "drover_test"}'
expect 0 "a zone that is gone does not stop a rollback" -- "$drover" rollback 1 --yes --quiet
same "its documents are back" "$(left ranged)" 63

# --- orphans
if is_standin; then
    standin '"moveChunk": "'$T'.ranged", "find": {"k": 1}, "to": "'"$B"'", "keep_orphans": true'
else
    move 1 "$B" false
fi
expect 0 "a chunk has just moved" -- erase --collection ranged
same "no shard keeps a document" "$($tool stored "$T" ranged)" 0
if is_standin; then # a real shard may have been quicker than the plan
    expect 0 "the report counts the orphans" 'orphans of moved chunks: 30' -- "$drover" report 1
fi

# --- without an archive, whole spans of keys are deleted
$tool fill "$T" mixed 0 700 '{"k": "$n"}'
$tool fill "$T" loose 0 700
expect 0 "an irreversible drop counts exactly" '1,596 documents erased' -- \
    erase --irreversible --collection mixed --collection strict --collection loose
same "and leaves nothing" "$(left mixed strict loose)" 0

# --- one document, the largest document, a TTL index, a capped collection
$tool drop "$T"
$tool run "$T" '{"create": "ring", "capped": true, "size": 4096}' \
    '{"createIndexes": "one", "indexes": [{"key": {"at": 1}, "name": "expiry", "expireAfterSeconds": 60}]}' >/dev/null
$tool fill "$T" one 0 1
$tool fill "$T" ring 0 3
$tool largest "$T" large
whole=$(digest)
expect 0 "single documents" -- erase
same "are erased" "$(left one large)" 0
expect 0 "the report warns of the TTL index" 'one: .*TTL index expiry' -- "$drover" report 1
same "a capped collection is emptied or reported" "$(left ring)" "$(sed -n 's/.*ring: .*documents left: //p' "$out" | grep . || echo 0)"
if is_standin; then # a real server compresses this document, and counts it only after a checkpoint
    truth "the report names compact" grep -q 'large: .*"compact": *"large"' "$out"
fi
expect 0 "rollback" -- "$drover" rollback 1 --yes --quiet
same "every byte is back" "$(digest)" "$whole"

# --- an irreversible batch misses its write concern
miss_concern() { # miss_concern OPTION...
    fresh
    $tool drop "$T"
    $tool fill "$T" docs 0 700
    standin '"on": {"command": "delete", "do": {"standin": 1, "set": {"unreplicated": true}}}'
    start "$drover" mongodb drop --uri "$URI" --database "$T" --yes --irreversible "$@"
    truth "explain names the write concern" until_true 60 explains 1 'write concern is met'
    gone=$((700 - $(left docs)))
    truth "the primary has deleted a batch" test "$gone" -gt 0
    same "which does not count yet" "$(items_done 1)" 0
}
if is_standin; then
    for option in --quiet --max-items=700; do # as a span, and by ids
        miss_concern "$option"
        $tool fill "$T" docs 100 $((gone - 100)) # as after a failover that kept 100 deletions
        same "most of it is back" "$(left docs)" 600
        standin '"set": {"unreplicated": false}'
        ends "the job ends when the concern is met" 0
        same "each document counts once" "$(items_done 1) $(left docs)" "700 0"
    done
    miss_concern
    kill "$run"
    wait "$run"
    same "a stop ends the wait and counts the batch" "$(items_done 1)" "$gone"
    standin '"set": {"unreplicated": false}'
fi

$tool drop "$T"
finish
