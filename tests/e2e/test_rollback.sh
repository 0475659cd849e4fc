#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The rollback as its users meet it, on SQLite: the four counts and their list, running it again, the dry run,
# the options after a migration, a new address, kills, and the same over HTTP.
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"
db=$top/app.db
list=$DROVER_DATA/archive/op-1/conflicts.jsonl

sql() { sqlite3 -cmd '.timeout 60000' "$db" "$1"; }
rows() { sql "SELECT count(*) FROM ${1:-t}"; }
make_table() {
    fresh
    rm -f "$db"*
    sql "CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT, price TEXT);
         INSERT INTO t SELECT value, 'n' || value, iif(value % 100, '7', '07') FROM generate_series(1, 400)"
    before=$(sql .sha3sum)
}
purge() { "$drover" sql purge --url "sqlite:$db" --table t --where 'id <= 300' --batch-min 50 --batch-max 50 --yes --quiet; }
purged() { # 300 of 400 rows, in frames of 50
    make_table
    purge
}
counts() { echo "[.items.undone, .items.conflicts, .items.misfits, .items.damaged] == [$1, $2, $3, $4]"; }
listed() { jq -Rr 'fromjson? | "\(.key.id // .items) \(.cause)"' "$list" | sort -n | tr '\n' ' '; }
files() { find "$DROVER_DATA/archive" -type f -exec cksum {} + | sort; }
refuse_some() { sql "ALTER TABLE t ADD COLUMN note TEXT CHECK (id % 100 <> 5 OR id > 300)"; }

# --- again -------------------------------------------------------------------------------------------------
purged
expect_json 0 "all rows come back" "$(counts 300 0 0 0)" -- "$drover" rollback 1 --yes
expect_json 0 "a repeat needs no --yes while nothing is missing" "$(counts 300 0 0 0)" -- "$drover" rollback 1
sql "DELETE FROM t WHERE id <= 20"
expect_error 3 "but writing needs it" REFUSED --yes -- "$drover" rollback 1
expect_json 0 "stop --now does not repeat a rollback" '.status == "rolled back"' -- "$drover" stop 1 --now --yes
expect_json 0 "a dry run finds what is missing" '.items.missing == 20 and .complete' -- "$drover" rollback 1 --dry-run
same "and none of these has written" "$(rows)" 380
expect_json 0 "a repeat puts it back" "$(counts 300 0 0 0)" -- "$drover" rollback 1 --yes
same "exactly" "$(sql .sha3sum)" "$before"
"$drover" archive expire 1 --yes --quiet >/dev/null
expect_json 0 "without an archive a repeat changes nothing" '.status == "rolled back"' -- "$drover" rollback 1 --yes
expect_error 3 "and a dry run is refused" REFUSED -- "$drover" rollback 1 --dry-run

# --- conflicts and misfits ---------------------------------------------------------------------------------
purged
refuse_some
sql "INSERT INTO t(id, name) VALUES (7, 'newer')"
state=$(sql .sha3sum; files)
expect_json 9 "a dry run has the counts" "$(counts 296 1 3 0)" -- "$drover" rollback 1 --dry-run
holds "and the causes" '.causes == {"key_taken": 1, "refused": 3} and (.not_restored | length) == 4 and (.complete | not)'
same "it changes nothing" "$(sql .sha3sum; files)" "$state"
truth "and asks for nothing" status_is 1 "done"
expect_json 9 "misfits are no success" "$(counts 296 1 3 0)" -- "$drover" rollback 1 --yes
holds "the status says why" '.status == "rollback blocked" and .cause == "incomplete" and .ended_at != null'
same "they hold back no other row" "$(rows)" 397
same "all are listed" "$(listed)" "5 refused 7 key_taken 105 refused 205 refused "
expect_json 9 "a repeat counts from zero" "$(counts 296 1 3 0)" -- "$drover" rollback 1
same "and lists nothing twice" "$(listed)" "5 refused 7 key_taken 105 refused 205 refused "
sql "ALTER TABLE t DROP COLUMN note"
expect 0 "quarantine retry asks for another round" -- "$drover" quarantine retry 1
expect_json 0 "in which the misfits come back" "$(counts 299 1 0 0)" -- "$drover" rollback 1
same "only the conflict is left" "$(listed)" "7 key_taken "
expect_json 0 "the history has every round" '[.[].result] == ["done", "blocked", "blocked"]' -- "$drover" rollbacks 1

for point in restore.before@3 restore.after@2 restore.after@4 worker.saved@4 queue.wish.set; do
    purged
    refuse_some
    expect 137 "killed at $point" -- env DROVER_FAULT="$point=kill" "$drover" rollback 1 --yes
    expect_json 9 "$point: the counts are exact" "$(counts 297 0 3 0)" -- "$drover" rollback 1
    same "$point: and the list" "$(listed)" "5 refused 105 refused 205 refused "
done

make_table
DROVER_FAULT=erase.archived@3=kill purge 2>/dev/null
sql "UPDATE t SET name = 'edited' WHERE id = 110"
"$drover" run 1 --quiet
refuse_some
expect_json 9 "a batch that a crash has archived twice counts once" "$(counts 297 0 3 0)" -- "$drover" rollback 1 --yes
same "and its newest form comes back" "$(sql 'SELECT name FROM t WHERE id = 110')" edited

# --- after a migration -------------------------------------------------------------------------------------
purged
sql "CREATE TABLE u(id INTEGER PRIMARY KEY, title TEXT, price INTEGER, region TEXT NOT NULL); DROP TABLE t"
expect 9 "a missing table names its option" 'rename-table main.t=' -- "$drover" rollback 1 --yes --quiet
expect_json 9 "the differences are listed" '[.differences[] | select(.settled | not) | .column] | sort == ["name", "region"]' \
    -- "$drover" rollback 1 --rename-table t=u --dry-run
expect 9 "they are shown" 'fill-column main.t.region=' -- "$drover" rollback 1 --rename-table t=u --yes
same "and nothing is written while they are open" "$(rows u)" 0
expect_json 9 "options add up, and only lossless values are converted" "$(counts 297 0 3 0)" \
    -- "$drover" rollback 1 --rename-column t.name=title --fill-column "region=it's=eu" --yes
expect_json 0 "the rest needs consent" "$(counts 300 0 0 0)" -- "$drover" rollback 1 --convert-column price --yes
same "every value is in its place" \
    "$(sql "SELECT count(*) FROM u WHERE title = 'n' || id AND price = 7 AND region = 'it''s=eu'")" 300
expect_json 0 "a repeat keeps the options" "$(counts 300 0 0 0)" -- "$drover" rollback 1 --yes
expect_json 9 "unless they are reset" '.causes == {"table_missing": 300}' -- "$drover" rollback 1 --reset-options --dry-run
for bad in --rename-column=a --rename-column==b --rename-table=a= --drop-column= --same-database; do
    expect_error 2 "$bad is refused" USAGE -- "$drover" rollback 1 "$bad" --yes
done

# --- damage ------------------------------------------------------------------------------------------------
purged
segment=$(ls "$DROVER_DATA"/archive/op-1/*.dra)
cp "$segment" "$top/backup"
printf X | dd of="$segment" bs=1 seek=$(($(wc -c <"$segment") * 6 / 10)) conv=notrunc status=none
expect_json 9 "a bad frame costs that frame" "$(counts 250 0 0 50)" -- "$drover" rollback 1 --yes
same "and is listed" "$(listed)" "50 damaged "
rm "$segment"
expect_json 9 "a lost file is damage" "$(counts 0 0 0 300)" -- "$drover" rollback 1
cp "$top/backup" "$segment"
expect_json 0 "the backup brings the rest" "$(counts 300 0 0 0)" -- "$drover" rollback 1
same "exactly" "$(sql .sha3sum)" "$before"

# --- a new address -----------------------------------------------------------------------------------------
purged
sqlite3 "$top/other.db" "CREATE TABLE t(id INTEGER PRIMARY KEY, name TEXT, price TEXT)"
expect_error 3 "another database is refused" REFUSED same-database -- "$drover" rollback 1 --url "sqlite:$top/other.db" --yes
expect_error 4 "so is another kind" INPUT -- "$drover" rollback 1 --url redis://127.0.0.1:1 --same-database --yes
expect_json 0 "neither has changed the operation" ".status == \"done\" and .store == \"sqlite:$db\"" -- "$drover" status 1
sql ".backup $top/copy.db"
rm "$db"*
db=$top/copy.db
expect_json 0 "a copy is taken on request" "$(counts 300 0 0 0)" -- "$drover" rollback 1 --url "sqlite:$db" --same-database --yes
holds "and is the operation's store from then on" ".store == \"sqlite:$db\""
same "it has all rows" "$(sql .sha3sum)" "$before"

# --- over HTTP ---------------------------------------------------------------------------------------------
purged
sql "ALTER TABLE t DROP COLUMN price"
printf 'operate:operator-0123456789abcdef\nadmin:admin-0123456789abcdef\n' >"$top/tokens"
chmod 600 "$top/tokens"
address=127.0.0.1:$(reserve_port)
"$drover" serve --listen "$address" --tokens "$top/tokens" >"$top/serve.out" 2>&1 &
pids="$pids $!"
truth "the daemon starts" until_true 20 curl -fs "http://$address/readyz"
post() { # post ROLE BODY: prints the status
    curl -s -o "$json_out" -w '%{http_code}' -H "Authorization: Bearer $1-0123456789abcdef" \
        "http://$address/operations/1/rollback" --json "$2"
}
same "a dry run is answered" "$(post operator '{"dry_run": true}')" 200
holds "with the difference" '.items.misfits == 300 and .differences[0].kind == "column_dropped"'
expect_json 9 "the command's dry run works beside a daemon" '.items.misfits == 300' -- "$drover" rollback 1 --dry-run
same "a URL needs an admin" "$(post operator "{\"url\": \"sqlite:$db\"}")" 403
same "so does another table" "$(post operator '{"options": {"rename_table": {"t": "u"}}}')" 403
same "another database is refused" "$(post admin "{\"url\": \"sqlite:$top/other.db\"}")" 409
for bad in '{"options": {"drop": ["a"]}}' '{"options": {"drop_column": "a"}}' '{"options": {"fill_column": {"a": 1}}}' \
    '{"url": "sqlite:relative.db"}' '{"same_database": true}'; do
    same "$bad is refused" "$(post admin "$bad")" 400
done
same "a rollback is accepted" "$(post operator '{}')" 202
truth "and ends incomplete" until_true 20 status_is 1 "rollback blocked"
same "an option is accepted" "$(post operator '{"options": {"drop_column": ["price"]}}')" 202
truth "and settles it" until_true 20 status_is 1 "rolled back"
sql "DELETE FROM t WHERE id = 1"
expect_json 0 "the command follows the daemon through another round" "$(counts 300 0 0 0)" -- "$drover" rollback 1 --yes
same "all rows are back" "$(rows)" 400
finish
