#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The edges of a rolling drop: single and huge documents, write concerns, what is left behind, and the layout after a
# rollback. Usage: test_mongodb_edge_cases.sh [BUILD]
# shellcheck disable=SC2016,SC2119 # dollars in quotes belong to MongoDB; digest needs no argument
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib.sh"
. "$here/mongodb_lib.sh"
erase() { fresh && "$drover" mongodb drop --url "$URI" --database "$T" --yes "$@"; }
places() { $tool places "$T" ranged hashed compound mixed; }
sample 60

# --- a write concern that can never be met
for w in 40 '"nosuch"'; do
    expect_error 3 "w: $w is refused by the plan" REFUSED "write concern (w=)?$w" -- erase --dry-run --write-concern '{"w": '"$w"'}'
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
expect_json 9 "a zone that is gone is reported" '.items.misfits == 1' -- "$drover" rollback 1 --yes --quiet
same "and the documents are back" "$(left ranged)" 63

# --- without an archive, whole spans of keys are deleted
$tool fill "$T" mixed 0 700 '{"k": "$n"}'
$tool fill "$T" loose 0 700
expect_json 0 "an irreversible drop counts exactly" '.items.done == 1596' -- \
    erase --irreversible --collection mixed --collection strict --collection loose
same "and leaves nothing" "$(left mixed strict loose)" 0

# --- one document, the largest document, a TTL index, a capped collection
$tool drop "$T"
$tool run "$T" '{"create": "ring", "capped": true, "size": 4096}' \
    '{"createIndexes": "one", "indexes": [{"key": {"at": 1}, "name": "expiry", "expireAfterSeconds": 60}]}' >/dev/null
$tool fill "$T" one 0 1
$tool fill "$T" ring 0 3
$tool largest "$T" large
admin '{"fsync": 1}' # the server counts disk space only after a checkpoint
whole=$(digest)
expect 0 "single documents" -- erase
same "are erased" "$(left one large)" 0
note() { printf 'any(.notes[]; startswith("%s: ") and test("%s"))' "$T.$1" "$2"; } # note COLL PATTERN
expect_json 0 "the report names the TTL index" "$(note one expiry)" -- "$drover" report 1
holds "the report names compact" "$(note large '.compact.: *.large.')"
if [ "$KIND" = real ]; then # a given cluster may be older than 5.0.7
    same "a capped collection is emptied" "$(left ring)" 0
else
    same "a capped collection is emptied or reported" "$(left ring)" \
        "$(field '[.notes[] | capture("ring: .*: (?<left>[0-9]+)$").left][0] // 0')"
fi
expect 0 "rollback" -- "$drover" rollback 1 --yes --quiet
same "every byte is back" "$(digest)" "$whole"

[ "$KIND" != given ] || $tool drop "$T" "$S"
finish
