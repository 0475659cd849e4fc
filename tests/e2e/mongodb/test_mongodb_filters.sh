#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Rolling drops with a filter, one for each strategy. Usage: test_mongodb_filters.sh [BUILD]
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib.sh"
. "$here/mongodb_lib.sh"
sample 600 ranged hashed plain

filter() { # filter STRATEGY COLL JSON LEFT [OPTION...]
    strategy=$1
    coll=$2
    json=$3
    rest=$4
    shift 4
    fresh
    before=$(digest "$coll")
    conf filter '"collections": ["'"$coll"'"], "filter": '"$json"
    expect_json 0 "filter: $strategy" '[.parts[].strategy] == ["'"$strategy"'"]' -- \
        "$drover" mongodb drop --config "$top/filter" --dry-run "$@"
    expect 0 "filter: $strategy, live" -- drop filter "$@"
    same "filter: $strategy, the rest stays" "$(count "$coll")" "$rest"
    same "filter: $strategy, none that matches" "$(count "$coll" "$json")" 0
    expect 0 "filter: $strategy, rollback" -- "$drover" rollback 1 --yes --quiet
    same "filter: $strategy, every byte is back" "$(digest "$coll")" "$before"
}
filter shard-range ranged '{"k": {"$gte": 100, "$lt": 350}}' 353
filter shard-range ranged '{"k": "zz"}' 602
filter indexed ranged '{"k": null}' 602
filter shard-hashed hashed '{"k": {"$in": [7, 8, 300]}}' 600
filter indexed plain '{"g": {"$lt": 5}}' 301
filter scan plain '{"r": {"$exists": false}}' 300 --allow-scan
filter indexed ranged '{"_id": {"$in": [3, 400, -2]}}' 600
filter indexed plain '{"g": 7, "r": {"$exists": true}}' 318
conf scan '"collections": ["plain"], "filter": {"r": {"$exists": false}}'
expect_error 3 "a scan needs consent" REFUSED 'allow_scan' -- drop scan
conf every '"collections": ["plain"], "filter": {"_id": {"$exists": true}}'
expect_error 3 "a filter that matches everything needs consent" REFUSED 'whole.collection' -- drop every --allow-scan
# values of another type than their field's, and the clock
fresh
$tool fill "$T" typed 0 6 '{"n": "$n", "old": true, "at": {"$date": {"$numberLong": "1000"}}}'
$tool fill "$T" typed 6 2 '{"n": "$n", "old": false, "at": {"$date": {"$numberLong": "9000000000000"}}}'
typed() { conf typed '"collections": ["typed"], "filter": '"$1"; }
typed '{"at": {"$lt": "2020-01-01"}}'
expect_error 4 "text against dates" INPUT '"at"' 'date' -- drop typed --allow-scan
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
# as mongosh writes them
$tool fill "$T" shell 0 8 '{"n": "$n", "name": "Ann", "at": {"$date": {"$numberLong": "1000"}},
    "u": {"$binary": {"base64": "AAAAAAAAAAAAAAAAAAAAAQ==", "subType": "04"}},
    "o": {"$oid": "000000000000000000000001"}}'
uuid=00000000-0000-0000-0000-000000000001
purge() { "$drover" purge --url "$URI" --database "$T" --collection shell --allow-scan --yes --quiet --filter "$@"; }
for wrong in "u: '$uuid'" 'o: {$lt: new Date()}' 'name: {$ne: NumberLong(1)}' 'n: /1/' 'at: {$in: [true]}' \
    'at: {$lt: {$date: "2024-11-31T00:00:00Z"}}' 'at: {$lt: ISODate("2023-02-29")}'; do
    expect_error 4 "purge refuses $wrong" INPUT -- purge "{$wrong}"
    conf wrong '"collections": ["shell"], "filter": "{'"$(printf %s "$wrong" | tr '"' "'")"'}"'
    expect_error 4 "drop refuses $wrong" INPUT -- drop wrong --allow-scan
done
typed_values="u: UUID('$uuid'), o: ObjectId('000000000000000000000001'), at: ISODate('1970-01-01T01:00:01+01:00')"
expect 0 "purge with typed values" -- purge "{n: {\$lt: NumberInt(2)}, $typed_values,}"
expect 0 "purge with a query" -- purge "{n: {\$in: [NumberDecimal('2.0'), NumberLong(3)]}, name: /^a/i, $typed_values}"
conf shell '"collections": ["shell"], "filter": "{n: 4, at: {$lt: new Date(Date.now() - 1000)}}"'
expect 0 "a filter as a string" -- drop shell --allow-scan
same "they select what mongosh would" "$(count shell) $(count shell '{"n": {"$gt": 4}}')" "3 3"
$tool run "$T" '{"drop": "shell"}' >/dev/null
# with a temporary index, killed while it is there
fresh
indexes() { $tool run "$T" '{"listIndexes": "'"$1"'"}' | grep -o '"name": "drover[^"]*"'; }
before=$(digest hashed)
conf temp '"collections": ["hashed"], "filter": {"v": {"$lt": 2}, "k": {"$lt": 200}}, "temp_index": true' 20
killed_at erase.after@3 drop temp
truth "the index is there" [ -n "$(indexes hashed)" ]
expect 0 "after kill -9 it goes on" -- "$drover" run 1 --yes --quiet
same "the index is removed" "$(indexes hashed)" ""
same "what matched is gone" "$(count hashed)" 403
expect 0 "rollback" -- "$drover" rollback 1 --yes --quiet
same "every byte is back" "$(digest hashed)" "$before"
same "a job with a filter writes no status documents" "$($tool status "$S" "$T")" ""

[ "$KIND" != given ] || $tool drop "$T" "$S"
finish
