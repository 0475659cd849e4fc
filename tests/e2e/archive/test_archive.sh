#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: core
# Archives over time: the documented format, the manifest, health checks, expiry, and a queue.db from a backup.
set -u
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../lib.sh"
cd "$top" || exit 1
archives=$DROVER_DATA/archive
day_ms=86400000

d() { timeout 120 "$drover" "$@"; }
sql() { sqlite3 -cmd '.timeout 60000' "$@"; }
rows() { sql app.db 'SELECT count(*) FROM s'; }
begin() { # begin [BYTES OF A ROW]: 1,000 rows and no data folder
    fresh
    rm -f app.db*
    sql app.db "CREATE TABLE s(id INTEGER PRIMARY KEY, v BLOB);
        INSERT INTO s SELECT value, randomblob(${1:-20}) FROM generate_series(1, 1000)"
}
purge() { # purge UPTO [OPTION...]
    upto=$1
    shift
    d sql purge --url "sqlite:$top/app.db" --table s --where "id <= $upto" --batch-min 100 --batch-max 100 \
        --yes --quiet "$@"
}
killed_at() { # killed_at POINT COMMAND...
    point=$1
    shift
    (export DROVER_FAULT="$point=kill" && "$@")
}
frames() { "$support/read_archive.py" "$archives/op-$1" | jq -s . >frames.json; }
segment() { find "$archives/op-$1" -name '*.dra' | sort | head -n 1; }
flip() { # flip FILE OFFSET
    python3 -c 'import sys
with open(sys.argv[1], "r+b") as f:
    f.seek(int(sys.argv[2])); byte = f.read(1)[0]; f.seek(-1, 1); f.write(bytes([byte ^ 1]))' "$@"
}
overdue() { # overdue OP DAYS
    sql "$DROVER_DATA/queue.db" "UPDATE operations SET archive_until = $(date +%s)000 - $2 * $day_ms WHERE id = $1"
}
back_up() { rm -f backup.db && sql "$DROVER_DATA/queue.db" '.backup backup.db'; }
put_back() { rm -f "$DROVER_DATA"/queue.db* && install -m 600 backup.db "$DROVER_DATA/queue.db"; }
found() { # found EXIT "what" TYPE OP
    expect_json "$1" "$2" "[(.issues + .warnings)[] | select(.type == \"$3\") | .details[].operation] == [$4]" -- d health
}
healthy() { expect_json 0 "$1" '.issues + .warnings | all(.type == "low_disk_space")' -- d health; }

# --- the format and the manifest ------------------------------------------------------------------------
begin
expect 0 "a purge" -- purge 400 --note "see postgres://ann:hunter2@db/x"
frames 1
holds "the documented reader finds every row deleted" '[.[].outcomes[]] | length == 400 and unique == ["deleted"]' frames.json
holds "the manifest says what ran" '.status == "done" and .items_done == 400 and .expires_ms > .ended_ms and
    (.job | tostring | contains("id <= 400")) and (.note | startswith("see"))' "$archives/op-1/manifest.json"
same "without passwords" "$(grep -c hunter2 "$archives/op-1/manifest.json")" 0
healthy "a whole archive is healthy"

expect 137 "a purge dies before a delete" -- killed_at erase.archived@2 purge 700
holds "its manifest is there already" '.ended_at == null and .operation == 2' "$archives/op-2/manifest.json"
healthy "an unfinished archive is healthy"
expect 0 "it goes on" -- d run 2 --yes
frames 2
holds "only the interrupted frame is in doubt" \
    '[.[].outcomes[]] | group_by(.) | map([.[0], length]) == [["deleted", 300], ["probably stayed", 100]]' frames.json
expect 137 "a purge dies before its last manifest" -- killed_at manifest.before@2 purge 800
expect 0 "a run with nothing due" -- purge 800
holds "writes it" '.status == "done" and (.objects | map(.items) | add) == 100' "$archives/op-3/manifest.json"

# --- damage ---------------------------------------------------------------------------------------------
file=$(segment 1)
cp "$file" whole
frames 1
flip "$file" $(($(field '.[1].offset' frames.json) + 100))
found 13 "health finds a flipped bit" damaged_archives 1
expect_json 13 "and alerts" 'any(.[]; .alert == "lost_archives" and .firing)' -- d alerts check --dry-run
rm "$archives/op-1/manifest.json"
expect_error 7 "verify goes on after damage" CORRUPT "$(basename "$file")" manifest.json -- d archive verify 1
expect_json 9 "a rollback loses one frame" '.items.undone == 300 and .items.damaged == 100' -- d rollback 1 --yes
found 13 "health names the incomplete rollback" incomplete_rollbacks 1
expect 0 "recovery" -- d health --recover
same "does not retry it" "$(sql "$DROVER_DATA/queue.db" 'SELECT undo_round FROM operations WHERE id = 1')" 0
cp whole "$file"
expect_json 0 "the file comes back from a backup" '.items.undone == 400' -- d rollback 1 --yes
healthy "and all is well"

cp "$(segment 2)" "$file"
found 13 "health finds another operation's segment" damaged_archives 1
sql app.db 'DELETE FROM s WHERE id <= 400'
expect 9 "a rollback refuses it" -- d rollback 1 --yes
same "and writes nothing" "$(rows)" 200
cp whole "$file"
expect 0 "until the right one is there" -- d rollback 1 --yes
truncate -s -1 "$(segment 2)"
mv "$archives/op-3" lost
found 13 "health finds a short segment and a missing folder" damaged_archives "3, 2"
mv lost "$archives/op-3"
echo '{}' >"$archives/op-3/manifest.json"
expect_error 7 "a damaged manifest" CORRUPT manifest.json -- d archive verify 3
expect_json 0 "is repaired" '.recovered | length == 1' -- d health --recover
expect 0 "and verified" -- d archive verify 3

begin 24000
expect 0 "an archive larger than one check's share" -- purge 900
frames 1
file=$archives/op-1/$(field '.[-1].name' frames.json)
offset=$(($(field '.[-1].offset' frames.json) + 100))
flip "$file" "$offset"
healthy "is read in part"
found 13 "the next check goes on" damaged_archives 1
found 13 "and later ones remember" damaged_archives 1
flip "$file" "$offset"
healthy "until it is whole"

# --- a plain cleanup ------------------------------------------------------------------------------------
begin
for n in 1 2 3 4; do
    expect 0 "purge $n" -- purge "${n}00"
done
expect 137 "an unfinished purge" -- killed_at erase.archived@2 purge 900
overdue 1 1
overdue 2 400
overdue 5 1
causes='(.kept_archives | map([.operation, .cause]) | sort)'
expect_json 0 "a cleanup names the expired archives" \
    "$causes"' == [[1, "not_asked"], [2, "not_asked"], [5, "unfinished"]]' -- d cleanup
same "and keeps them" "$(cd "$archives" && echo op-*)" "op-1 op-2 op-3 op-4 op-5"
expect 0 "a hold" -- d legal-hold add case --url "sqlite:$top/app.db" --table s --note x
expect_json 0 "is given as the reason" "${causes}[0]"' == [1, "legal_hold"]' -- d cleanup
expect_json 0 "also with --archives" '.actions_taken[0].left | any(.cause == "legal_hold")' -- d cleanup --archives
expect 0 "its release" -- d legal-hold release case --yes
expect 0 "the advice" -- d cleanup --archives
same "removes those that are not needed" "$(cd "$archives" && echo op-*)" "op-3 op-4 op-5"

# --- a queue from a backup ------------------------------------------------------------------------------
begin
expect 0 "a first purge" -- purge 100
back_up
expect 0 "a purge that will be forgotten" -- purge 300
put_back
expect_json 0 "a new operation skips its number" '.id == 3' -- purge 400
found 0 "health names the forgotten archive" orphaned_archives 2
overdue 1 1
overdue 3 1
expect 0 "cleanup" -- d cleanup --all
same "removes all archives but that one" "$(ls "$archives")" op-2
truth "which is whole" frames 2

for point in worker.leased erase.after@2 queue.put.committed; do
    begin
    expect 137 "a backup at $point" -- killed_at "$point" purge 500
    back_up
    expect 0 "the purge ends" -- d run 1 --yes
    put_back
    [ "$point" != queue.put.committed ] || found 0 "health sees that the queue is older" outdated_queue 1
    expect_json 0 "the rollback reads what the queue has forgotten" '.items.undone == 500' -- d rollback 1 --yes
    same "and every row is back" "$(rows)" 1000
done
put_back
expect_json 0 "a run counts rows that were restored since only once" '.items.done == 500' -- d run 1 --yes

for removed in nothing 'mark-*'; do
    begin
    expect 137 "a purge is waiting" -- killed_at erase.before purge 500
    rm -rf folder-backup && cp -a "$DROVER_DATA" folder-backup
    expect 0 "and is stopped after a backup" -- d stop 1
    find "$DROVER_DATA" -name "$removed" -delete
    cp -a folder-backup/. "$DROVER_DATA"
    d work >/dev/null 2>&1
    expect_json 0 "a folder that is overwritten in place resumes nothing" '.status == "paused"' -- d status 1
    same "and deletes nothing" "$(rows)" 1000
    expect_json 0 "until it is asked to" '.items.done == 500' -- d run 1 --yes
done

# --- expiry ---------------------------------------------------------------------------------------------
begin
for upto in 100 200 300 400; do expect 0 "a purge up to $upto" -- purge "$upto"; done
overdue 1 1
overdue 2 1
overdue 3 400
found 0 "health warns of overdue archives" overdue_archives "3, 2, 1"
expect 0 "a dry run" -- purge 500 --dry-run
expect 0 "a rollback of an overdue operation" -- d rollback 2 --yes
echo '{"tend": {"expire_archives": false}}' >"$DROVER_DATA/drover.json"
expect 0 "and a purge that is told not to" -- purge 400
rm "$DROVER_DATA/drover.json"
same "remove nothing" "$(cd "$archives" && echo *)" "op-1 op-2 op-3 op-4 op-5"
expect 137 "a run with nothing due dies while it expires" -- killed_at archive.expired purge 400
expect 3 "that archive can no longer be rolled back" -- d rollback 1 --yes
expect 0 "the next purge" -- purge 500
same "finishes that, and distrusts a clock that is a year off" "$(cd "$archives" && echo *)" "op-2 op-3 op-4 op-5 op-6"
expect_json 0 "a person may still expire it" '.archives == 1' -- d archive expire --due

overdue 4 1
"$drover" work --forever >daemon.out 2>&1 &
pids="$pids $!"
truth "a daemon expires archives" until_true 10 test ! -d "$archives/op-4"
kill $! && wait $!

expect 137 "a purge is interrupted" -- killed_at erase.after@2 purge 900
expect 0 "and stopped" -- d stop 7
expect 0 "for good" -- d work
expect 0 "its archive expires" -- d archive expire 7 --yes
expect_error 3 "it does not go on without an undo" REFUSED -- d run 7 --yes

begin
expect 137 "a purge dies before it has counted anything" -- killed_at erase.after purge 900
expect 0 "is stopped" -- d stop 1
expect 0 "and ends" -- d work
sql "$DROVER_DATA/queue.db" "UPDATE operations SET ended_at = ended_at - 10 * $day_ms"
expect 0 "the cleanup of old operations" -- d cleanup --all
expect_json 0 "leaves its undo" '.items.undone == 100' -- d rollback 1 --yes

# --- free space -----------------------------------------------------------------------------------------
mkdir small
# shellcheck disable=SC2016 # the inner shell expands these
on_small_disk() {
    unshare -rm sh -c 'mount -t tmpfs -o size=8m none small && cp -a "$DROVER_DATA" small/ && exec "$@"' sh "$@"
}
if on_small_disk true 2>/dev/null; then
    expect_json 13 "a full disk is unhealthy" '.checks.low_disk_space.status == "issue"' -- \
        on_small_disk "$drover" --data small/data health
else
    skip "a full disk" "unshare cannot mount a tmpfs here; allow user namespaces"
fi
finish
