#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# labels: long
# `sql purge` on databases in California: it selects what their own DELETE would, at one moment,
# stays exact in the hour that autumn repeats, and finds its index by itself.
# Usage: test_sql_time_zones.sh [BUILD [--long]]. With --long it also runs on MySQL.
set -u
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/e2e/lib.sh
. "$here/../lib.sh"
server="bash $support/sql_server.sh"
zone=America/Los_Angeles
fall_back=1699174800 # 2023-11-05 02:00 PDT, which is 01:00 PST
chmod 711 "$top"     # servers run as another user
trap '$server stop "$top/server" >/dev/null 2>&1; cleanup' EXIT
export TZ=$zone

q() {
    case $dialect in
    sqlite) sqlite3 "$top/a.db" "$1" ;;
    mariadb | mysql) "$client" --no-defaults -N -S "$socket" -u root drover -e "/*!80000 SET sql_mode = '' */; $1" ;;
    postgres) PGPASSWORD='dr@ver:1/2%' psql -h 127.0.0.1 -p "$port" -U drover -d drover -qAtX -c "$1" ;;
    esac
}
start() {
    $server start "$dialect" "$top/server" --owner $$ >"$top/env" || exit 1
    url=$(sed -n 's/^URL=//p' "$top/env")
    port=$(sed -n 's/^PORT=//p' "$top/env")
    client=$(sed -n 's/^CLIENT=//p' "$top/env")
    socket=$(sed -n 's/^SOCKET=//p' "$top/env")
}
purge() { "$drover" sql purge --url "$url" --yes "$@"; }
digest() {
    case $dialect in mariadb | mysql) in_utc="SET time_zone = '+00:00';" ;; *) in_utc= ;; esac
    q "$in_utc SELECT * FROM $1 ORDER BY id" | sha256sum
}
submit() { # submit TABLE WHERE
    fresh
    printf '{"kind":"sql.purge","store":"%s","table":"%s","where":"%s","allow_scan":true}' "$url" "$1" "$2" >"$top/job"
    expect 0 "$dialect: submit $2" -- "$drover" submit "$top/job" --yes
}

# like_delete TABLE WHERE [OPTION...]: leaves the rows that the database would, and undoes exactly
like_delete() {
    table=$1 where=$2
    shift 2
    fresh
    whole=$(digest "$table")
    kept=$(q "SELECT id FROM $table WHERE ($where) IS NOT TRUE ORDER BY id" | xargs)
    expect 0 "$dialect: $table where $where $*" -- purge --table "$table" --where "$where" --batch-max 7 "$@"
    same "$dialect: $table where $where $*: what stays" "$(q "SELECT id FROM $table ORDER BY id" | xargs)" "$kept"
    case "$*" in *--irreversible*) return ;; esac
    expect 0 "$dialect: $table where $where $*: rollback" -- "$drover" rollback 1 --yes --quiet
    same "$dialect: $table where $where $*: all is back" "$(digest "$table")" "$whole"
}

has_passed() { [ "$(q "SELECT count(*) FROM due WHERE at < $1")" = 2 ]; }
# stands_still NOW CLOCK...: row 2 falls due after planning, and stays; the worker is in another zone
stands_still() {
    now=$1 where="1 = 0"
    shift
    for clock in "$@"; do where="$where OR at < $clock"; done
    q "CREATE TABLE due(id INT PRIMARY KEY, at $local_type);
       INSERT INTO due VALUES (1, '2020-01-01 00:00:00'), (2, NULL), (3, NULL)"
    submit due "$where"
    q "UPDATE due SET at = $now WHERE id = 2"
    truth "$dialect: row 2 falls due" until_true 30 has_passed "$1"
    expect 0 "$dialect: a stored operation runs later" -- env TZ=Asia/Tokyo "$drover" run 1 --yes
    same "$dialect: at the moment of its plan" "$(q 'SELECT id FROM due ORDER BY id' | xargs)" "2 3"
    expect 0 "$dialect: the next run" -- purge --table due --where "$where" --allow-scan
    same "$dialect: takes what fell due meanwhile" "$(q 'SELECT id FROM due')" 3
}

# clocks_agree CLOCK...: each constant lies between the database's readings before and after
clocks_agree() {
    for clock in "$@"; do
        before=$(q "SELECT $clock")
        fixed=$(purge --table due --where "$clock IS NULL OR id = 3" --allow-all --allow-scan --dry-run --json |
            jq -r '.scope[] | select(.label == "evaluated as").text | sub(" IS NULL OR.*"; "")')
        truth "$dialect: $clock is $fixed" is_between "$before" "$(q "SELECT $fixed")" "$(q "SELECT $clock")"
    done
}
is_between() { printf '%s\n' "$@" | LC_ALL=C sort -c; }

finds_index() {
    q "CREATE TABLE log(id INT PRIMARY KEY, age INT NOT NULL, kind INT, other INT);
       INSERT INTO log SELECT n, 3001 - n, n % 2, n FROM numbers;
       CREATE INDEX by_age ON log(age); CREATE INDEX a_kind ON log(kind)"
    case $dialect in
    mariadb) q "CREATE INDEX hidden ON log(other) IGNORED" ;;
    mysql) q "CREATE INDEX hidden ON log(other) INVISIBLE" ;;
    *) q "ANALYZE log" ;;
    esac
    fresh
    expect 0 "$dialect: the first night" -- purge --table log --where 'age <= 2500'
    expect_json 0 "$dialect: the second finds its index" '.parts[0] | .strategy == "indexed" and (.why | test("by_age"))' -- \
        purge --table log --where 'age <= 2510' --dry-run
    like_delete log 'age <= 2530 AND kind >= 1'
    expect 0 "$dialect: nothing due" -- purge --table log --where 'other < 0'
    DROVER_FAULT=plan.light_scan=limit:100 expect_error 3 "$dialect: an index that is named but does not serve" REFUSED 'allow-scan' -- purge --table log --where 'age % 100 = 1'
    like_delete log 'age % 100 = 1' --allow-scan
    submit log 'age <= 2510'
    q "INSERT INTO log VALUES (4000, 2505, 0, 0)"
    expect 0 "$dialect: by an index, later" -- "$drover" run 1 --yes
    same "$dialect: a row inserted after planning stays" "$(q 'SELECT id FROM log WHERE age <= 2510')" 4000
}

# The table `autumn` has a row every ten minutes around the change; row 20 is at the change itself.
named_zones() { # named_zones LOCAL_TIME_OF_THE_ROW
    for named in "UTC 09:00" "UTC+5:30 14:30" "-03:00 06:00"; do
        expect_json 0 "$dialect: in $named" '.estimated == 19 and .total == 40' -- purge --table autumn --dry-run \
            --where "$1 < '2023-11-05 ${named#* }:00'" --where-timezone="${named% *}"
    done
    for named in Mars/Olympus "x' y" +25:00; do
        expect_error 4 "$dialect: $named is not a zone" INPUT 'where.timezone' -- purge --table autumn --where 'id < 9' --where-timezone "$named"
    done
}

repeated_hour() {
    late="at < '2023-11-05 02:30:00'"
    q "CREATE INDEX by_at ON autumn(at); CREATE TABLE keyless AS SELECT * FROM autumn;
       CREATE TABLE timed AS SELECT * FROM autumn; ALTER TABLE timed ADD PRIMARY KEY (at)"
    like_delete autumn "$late"
    like_delete autumn "$late" --order-by at
    like_delete timed "$late AND id % 5 > 0"
    like_delete timed "$late AND id IN (SELECT n FROM numbers WHERE n <> 16)" --irreversible --allow-scan
    like_delete keyless "$late" --allow-no-key --allow-scan
    named_zones at
    submit autumn "at < '2023-11-05 09:00:00' AND id < 40"
    sqlite3 "$DROVER_DATA/queue.db" "UPDATE texts SET request_json = json_remove(request_json, '\$.moment')"
    expect 0 "$dialect: an operation stored without a moment" -- "$drover" run 1 --yes
    same "$dialect: is evaluated in UTC" "$(q 'SELECT min(id) FROM autumn')" 20
}

test_sqlite() {
    url=sqlite:$top/a.db local_type=TEXT
    q "CREATE TABLE numbers AS SELECT value AS n FROM generate_series(1, 3000);
       CREATE TABLE autumn(id INTEGER PRIMARY KEY, at INT, word TEXT);
       INSERT INTO autumn SELECT n, $fall_back + (n - 20) * 600, iif(n % 2, 'now', 'utc') FROM numbers WHERE n <= 40"
    like_delete autumn "strftime('%H:%M', at, 'unixepoch', 'localtime', '+1 hour') < '02:30' AND word = 'now'"
    like_delete autumn "datetime(at, 'unixepoch', '-8 hours', 'utc') < datetime('2023-11-05 08:30Z', 'utc')"
    like_delete autumn "unixepoch(at, 'unixepoch', 'localtime', 'start of day', 'utc') < at - 7200"
    named_zones "datetime(at, 'unixepoch', 'localtime')"
    stands_still "datetime('now', 'localtime')" "datetime('now', 'localtime')" "datetime(CURRENT_TIMESTAMP, 'localtime')"
    clocks_agree "date()" "strftime('%s')" "unixepoch(coalesce(NULL, 'NOW'))" CURRENT_DATE
}

test_mariadb() {
    start
    local_type='DATETIME(6)'
    q "SET time_zone = '+00:00';
       CREATE TABLE sixty AS WITH RECURSIVE s(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < 59) SELECT n FROM s;
       CREATE TABLE numbers AS SELECT 60 * a.n + b.n + 1 AS n FROM sixty a, sixty b WHERE a.n < 50;
       CREATE TABLE autumn(id INT PRIMARY KEY, at TIMESTAMP(3) NOT NULL DEFAULT 0, odd TIMESTAMP NULL);
       INSERT INTO autumn SELECT n, FROM_UNIXTIME($fall_back.125 + (n - 20) * 600),
         ELT(n % 4, '0000-00-00', '2023-11-05 09:30:00', '2038-01-19 03:14:07') FROM numbers WHERE n <= 40;
       CREATE INDEX by_odd ON autumn(odd);
       CREATE TABLE kinds(kind ENUM('z', 'it''s', 'a'), id INT, v INT, PRIMARY KEY (kind, id));
       INSERT INTO kinds SELECT n % 3 + 1, n, n FROM numbers WHERE n <= 60"
    like_delete autumn 'id > 2' --order-by odd --allow-scan
    repeated_hour
    like_delete kinds 'v > 10'
    like_delete kinds 'v > 50' --allow-no-key --allow-scan
    stands_still 'NOW(6)' 'NOW(6)' 'sysdate( 6 )' 'CURRENT_TIMESTAMP(6)'
    clocks_agree 'NOW()' 'NOW(3) + 0' 'CURDATE() - INTERVAL 1 DAY' UTC_TIMESTAMP 'UNIX_TIMESTAMP()' 'TIMESTAMP(CURRENT_DATE, CURTIME())'
}

test_mysql() { test_mariadb; }

test_postgres() {
    start
    local_type=timestamp
    q "ALTER ROLE drover SET TimeZone = '$zone'; CREATE TABLE numbers AS SELECT generate_series(1, 3000) AS n;
       CREATE TYPE day AS ENUM ('today', 'never');
       CREATE TABLE autumn(id INT PRIMARY KEY, at timestamptz NOT NULL, span tstzrange, word text, day day);
       INSERT INTO autumn SELECT n, to_timestamp($fall_back + (n - 20) * 600), tstzrange(now(), NULL), 'now', 'today'
         FROM numbers WHERE n <= 40;
       CREATE TABLE jobs AS SELECT n AS id, jsonb_build_object('k', n % 3) AS j FROM generate_series(1, 60000) n;
       ALTER TABLE jobs ADD PRIMARY KEY (id); ANALYZE jobs"
    like_delete autumn "word = 'now' AND day = 'today' AND at < 'today' AND age(now(), at) > '1 day' AND id < 9"
    expect 0 "postgres: a table is not sorted for each batch" 'Index Scan on jobs_pkey\)' -- \
        purge --table jobs --where "j->>'k' = '1'" --allow-scan --dry-run --verbose
    repeated_hour
    stands_still 'now()' 'pg_catalog.now()' "'now'" 'clock_timestamp()' LOCALTIMESTAMP "'now'::text::timestamp"
    clocks_agree 'CURRENT_TIMESTAMP(0)' CURRENT_DATE "timestamptz 'yesterday 06:00'" "date '2020-01-01' + age(date '2020-01-01')"
}

[ "${2:-}" = --long ] && more=mysql || more=
for dialect in ${DROVER_SQL_DIALECTS:-sqlite mariadb postgres $more}; do
    if [ "$dialect" = mysql ] && ! why=$($server check mysql); then
        skip MySQL "$why"
        continue
    fi
    "test_$dialect"
    finds_index
    $server stop "$top/server" >/dev/null 2>&1
done
finish
