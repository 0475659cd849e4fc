#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: core
# The rollback as its users meet it, on SQLite: the four counts and their list, running it again, later operations,
# the dry run, the options after a migration, a new address, kills, and the same over HTTP.
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib.sh"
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
expect_json 0 "stop --rollback does not repeat a rollback" '.status == "rolled back"' -- "$drover" stop 1 --rollback --yes
expect_json 0 "a dry run finds what is missing" '.items.missing == 20 and .complete' -- "$drover" rollback 1 --dry-run
same "and none of these has written" "$(rows)" 380
expect_json 0 "a repeat puts it back" "$(counts 300 0 0 0)" -- "$drover" rollback 1 --yes
same "exactly" "$(sql .sha3sum)" "$before"
"$drover" archive expire 1 --yes --quiet >/dev/null
expect_json 0 "without an archive a repeat changes nothing" '.status == "rolled back"' -- "$drover" rollback 1 --yes
expect_error 3 "and a dry run is refused" REFUSED -- "$drover" rollback 1 --dry-run

# --- later operations --------------------------------------------------------------------------------------
later() { # later TABLE WHERE [OPTION...]
    later_table=$1 later_where=$2
    shift 2
    "$drover" sql purge --url "${url:-sqlite:$db}" --table "$later_table" --where "$later_where" --allow-scan --yes --quiet "$@"
}
back() { "$drover" rollback "$@" --yes --quiet 2>/dev/null; }
purged
sql "CREATE TABLE u(id INTEGER PRIMARY KEY); INSERT INTO u SELECT value FROM generate_series(1, 400)"
back 1
ln -s app.db "$top/link.db"
url=sqlite:$top/link.db later t 'id <= 40'
TMPDIR=$top/none later u 'id IN (SELECT id FROM u ORDER BY id LIMIT 100)'
same "a TMPDIR that does not exist stops no job" "$(rows u)" 300
later u 'id <= 300' --irreversible
later t 'id > 390'
sql "DELETE FROM t WHERE id BETWEEN 41 AND 45"
expect_json 9 "a dry run tells later deletions from lost rows" '.items.missing == 5 and .causes == {"later_operation": 40}' \
    -- "$drover" rollback 1 --dry-run
expect 9 "a repeat names the option" 'rollback 1 --undo-later' -- "$drover" rollback 1 --yes --quiet
same "it fills in only the lost rows" "$(sql 'SELECT min(id), count(*) FROM t')" "41|350"
expect_json 0 "the others are conflicts" "$(counts 260 40 0 0)" -- "$drover" status 1
expect 9 "a repeat without --yes says the same" 'undo-later' -- "$drover" rollback 1
expect_error 3 "the option needs --yes" REFUSED --yes -- "$drover" rollback 1 --undo-later
expect_json 0 "and brings them back" "$(counts 300 0 0 0)" -- "$drover" rollback 1 --undo-later --yes
later t 'id <= 10'
expect_json 9 "it does not cover a newer operation" "$(counts 290 10 0 0)" -- "$drover" rollback 1 --yes
back 6
sql "DELETE FROM t WHERE id <= 10"
expect_json 0 "one that is rolled back does not count" "$(counts 300 0 0 0)" -- "$drover" rollback 1 --yes
"$drover" sql mask --url "sqlite:$db" --table t --where 'id <= 10' --mask name=null --yes --quiet
back 7
"$drover" sql mask --url "sqlite:$db" --table t --where 'id <= 4' --mask name=null --yes --quiet
expect_json 9 "a later mask stays on" "$(counts 6 4 0 0)" -- "$drover" rollback 7 --yes
same "in the table" "$(rows 't WHERE name IS NULL')" 4

for loss in irreversible expired damaged killed; do
    purged
    back 1
    case $loss in
    irreversible) later t 'id <= 40' --irreversible ;;
    expired) later t 'id <= 40' && "$drover" archive expire 2 --yes --quiet >/dev/null ;;
    damaged) later t 'id <= 40' && rm "$DROVER_DATA"/archive/op-2/*.dra ;;
    killed)
        DROVER_FAULT=erase.after=kill later t 'id <= 40' --batch-min 50 2>/dev/null
        same "the later purge is killed" $? 137
        ;;
    esac
    "$drover" cleanup --queue --older-than 0s --yes --quiet >/dev/null
    expect_json 9 "$loss: its rows stay deleted" "$(counts 260 40 0 0)" -- "$drover" rollback 1 --yes
    same "$loss: in the table" "$(rows)" 360
done

purged
later t 'id > 390' --irreversible
expect_json 0 "nothing holds up rows that have never been back" "$(counts 300 0 0 0)" -- "$drover" rollback 1 --yes
purged
"$drover" restore 1 --key 7 --key 8 --yes --quiet
later t 'id = 7'
expect_json 9 "a restored row that was purged again stays out" "$(counts 299 1 0 0)" -- "$drover" rollback 1 --yes
make_table
DROVER_FAULT=erase.after=kill later t 'id <= 40' --batch-min 50 2>/dev/null
DROVER_FAULT=restore.after=kill back 1
later t 'id <= 10'
back 1
same "so do rows of a frame that a killed purge had not recorded" "$(rows 't WHERE id <= 40')" 30
purged
DROVER_FAULT=restore.after@2=kill back 1
same "a killed rollback has brought some rows back" "$? $(rows)" "137 200"
later t 'id BETWEEN 241 AND 260'
expect_json 9 "so do rows of a killed rollback" '.status == "rolled back"' -- "$drover" rollback 1
same "which brings back the rest" "$(rows) $(rows 't WHERE id BETWEEN 241 AND 260')" "380 0"
purged
refuse_some
back 1
later t 'id <= 4' --irreversible
sql "ALTER TABLE t DROP COLUMN note"
expect_json 9 "an unknown fate does not complete a rollback" "$(counts 293 0 7 0)" -- "$drover" rollback 1 --yes
same "and is listed" "$(listed)" "1 later_unknown 1 later_unknown 5 later_unknown "
purged
sql "ALTER TABLE t RENAME name TO title"
back 1
later t 'id > 390' --irreversible
expect_json 0 "a rollback that put nothing back holds up nothing" "$(counts 300 0 0 0)" \
    -- "$drover" rollback 1 --rename-column name=title --yes
for change in REAL:40 TEXT:10 BIGINT:10; do
    purged
    back 1
    sql "CREATE TABLE n(id ${change%:*} NOT NULL PRIMARY KEY, name TEXT, price TEXT); INSERT INTO n SELECT * FROM t;
         DROP TABLE t; ALTER TABLE n RENAME TO t"
    later t 'id + 0 <= 10'
    sql "DELETE FROM t WHERE id + 0 <= 40"
    back 1 --convert-column id
    same "a key that became ${change%:*}: what may be purged stays out" "$(rows)" $((400 - ${change#*:}))
done

make_table
sql "CREATE TABLE c(id INTEGER PRIMARY KEY, t_id INTEGER REFERENCES t ON DELETE SET NULL, note TEXT);
     CREATE INDEX c_t ON c(t_id); INSERT INTO c SELECT value, value, 'a' FROM generate_series(1, 400)"
later t 'id <= 100' --with-children
back 1
"$drover" sql mask --url "sqlite:$db" --table c --where 'id <= 4' --mask t_id=null --yes --quiet
"$drover" sql mask --url "sqlite:$db" --table c --where 'id <= 50' --mask note=null --yes --quiet
sql "UPDATE c SET t_id = 400 WHERE id = 70; UPDATE c SET t_id = NULL WHERE id = 20"
later t 'id = 400' --with-children
expect_json 9 "references that were masked or reset again" "$(counts 100 5 0 0)" -- "$drover" rollback 1 --yes
same "are listed" "$(listed)" "$(printf '%s later_operation ' 1 2 3 4 70)"
same "and only those stay NULL" "$(rows 'c WHERE id <= 100 AND t_id IS NULL')" 5
back 1 --undo-later
same "until the option says otherwise" "$(rows 'c WHERE id <= 100 AND t_id IS NULL')" 0

make_table
sql "CREATE TABLE c(id INTEGER PRIMARY KEY, t_id INTEGER NOT NULL REFERENCES t); CREATE INDEX c_t ON c(t_id);
     INSERT INTO c SELECT value, value FROM generate_series(1, 400)"
later t 'id <= 100' --with-children
back 1
later t 'id <= 10' --with-children
later c 'id BETWEEN 11 AND 15'
sql "DELETE FROM c WHERE id = 50"
expect_json 9 "families stay deleted, and so do single children" "$(counts 175 25 0 0)" -- "$drover" rollback 1 --yes
same "in both tables" "$(rows) $(rows c)" "390 385"
later c 'id BETWEEN 101 AND 110'
back 4
later t 'id BETWEEN 101 AND 103' --with-children --irreversible
expect_json 9 "a family without an archive counts for its children" "$(counts 7 3 0 0)" -- "$drover" rollback 4 --yes
drop() { "$drover" tenant drop --url "sqlite:$db" --database main --drop-when-empty --yes --quiet; }
fresh
drop && back 1 && drop
expect_json 9 "a tenant that was dropped again stays dropped" '.items.undone == 0' -- "$drover" rollback 1 --yes
same "with its tables" "$(rows sqlite_schema)" 0

make_table
later t 'id <= 40' --dest "sqlite:$top/history.db" --into old
back 1
later t 'id <= 10' --dest "sqlite:$top/history.db" --into old
back 1
same "a later move stays" "$(rows) $(sqlite3 "$top/history.db" 'SELECT count(*) FROM old')" "390 10"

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
expect_json 9 "in which the misfits come back" "$(counts 299 1 0 0)" -- "$drover" rollback 1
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
    -- "$drover" rollback 1 --rename-table t=u --accept retyped-column:main.t.price --dry-run
expect 3 "another type needs a decision" 'retyped-column:main.t.price' -- "$drover" rollback 1 --rename-table t=u --yes
expect 9 "they are shown" 'fill-column main.t.region=' \
    -- "$drover" rollback 1 --rename-table t=u --accept retyped-column:main.t.price --yes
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
post() { # post ROLE BODY [PATH]: prints the status
    curl -s -o "$json_out" -w '%{http_code}' -H "Authorization: Bearer $1-0123456789abcdef" \
        "http://$address/operations/${3:-1/rollback}" --json "$2"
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
later t 'id <= 40'
ended_with() { until_true 20 answers ".status == \"rolled back\" and $(counts "$@")" "$drover" status 1; }
same "a repeat is accepted after a later purge" "$(post operator '{}')" 202
truth "and leaves its rows alone" ended_with 260 40 0 0
expect 9 "also with --server" 'undo-later' -- \
    env DROVER_TOKEN=operator-0123456789abcdef "$drover" rollback 1 --server "http://$address" --yes --quiet
same "a stop does not repeat a rollback" "$(post operator '{"now": true}' 1/stop)" 409
same "none of these has written" "$(rows)" 360
same "undo_later is accepted" "$(post operator '{"undo_later": true}')" 202
truth "and brings them back" ended_with 300 0 0 0
"$drover" restore 2 --key 1 --yes --quiet
same "a stop has the guards of a rollback" "$(post operator '{"now": true}' 3/stop)" 409
finish
