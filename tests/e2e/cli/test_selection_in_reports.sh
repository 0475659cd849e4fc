#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# What status and report say about an operation's selection, its note and its rollback. Usage: test_selection_in_reports.sh [BUILD]
set -u
. "$(dirname "$0")/../lib.sh"
db=$top/app.db
sqlite3 "$db" "CREATE TABLE t(id INTEGER PRIMARY KEY, v TEXT); INSERT INTO t SELECT value, 'x' FROM generate_series(1, 50)"
escape=$(printf '\033')
expect 0 "a purge" -- "$drover" sql purge --url "sqlite:$db" --table t --where "id <= 40 AND v <> '${escape}[2J'" \
    --note 'request ZX-41 from postgres://app:s3cret@db/shop' --yes --quiet
for command in status report; do
    expect 0 "$command shows the selection" "id <= 40" -- "$drover" $command 1
    truth "$command shows the note" grep -q ZX-41 "$out"
    same "$command shows no password and no control character" "$(grep -c -e s3cret -e "$escape" "$out")" 0
    expect_json 0 "$command has both as fields" \
        '.selection.where == "id <= 40 AND v <> '\''\u001b[2J'\''" and (.note | test("ZX-41") and (test("s3cret") | not))' -- \
        "$drover" $command 1
done
expect_json 0 "so has the list" '.[0].selection.table == "t"' -- "$drover" status

expect 0 "a rollback" -- "$drover" rollback 1 --yes
same "does not look like work that has not begun" "$(grep -c ' 0/' "$out") $(grep -c ' 40 rows put back' "$out")" "0 1"
expect_json 0 "the report has the four counts" \
    '[.put_back, .conflicts, .misfits, .damaged, .totals.put_back] == [40, 0, 0, 0, 40]' -- "$drover" report 1

sqlite3 "$top/n1.db" VACUUM
expect 0 "a table" -- "$drover" table create users --columns "id INTEGER PRIMARY KEY" --shards 2 --rf 1 \
    --node "n1=sqlite:$top/n1.db" --yes --quiet
expect_json 0 "other kinds show theirs" '.selection.shards == 2 and .selection.nodes[0].name == "n1" and .note == null' -- \
    "$drover" status 2

sqlite3 "$db" "UPDATE t SET v = 'postgres://app:s3cret@db/shop' WHERE id = 1"
expect 0 "a second purge" -- "$drover" sql purge --url "sqlite:$db" --table t --where "id <= 5" --yes --quiet
expect 0 "a restore" -- "$drover" restore 3 --yes --quiet --filter '{"v": {"as_typed": "postgres://app:s3cret@db/shop"}}'
expect_json 0 "no form of a filter shows a password" '.selection | tostring | test("app:") and (test("s3cret") | not)' -- \
    "$drover" status 4
finish
