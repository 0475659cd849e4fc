#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""How many rows the server reads for a small purge of a large table and for --keep-newest, and that the guard and the
ranking are right although they read little. SQLite does not count its reads."""
import contextlib
import json
import pathlib
import random
import shutil
import sys
import threading
import time

import paths  # noqa: F401
from sql_site import open_site
from harness import ALL, INNODB, IS_LONG, KILLED, REFUSED, SERVERS, case, must, run_cases, same, until
from sql_wire import Sqlite

USUAL = ("sqlite", "mariadb", "postgres")


def create(db, table, columns, values, rows, index, is_analyzed=True):
    """`values` are expressions of n."""
    numbers = (f"(WITH RECURSIVE s(seq) AS (SELECT 1 UNION ALL SELECT seq + 1 FROM s WHERE seq < {rows})"
               " SELECT seq FROM s)" if db.kind == "sqlite" else db.series(rows))
    by_hand = {"postgres": "WITH (autovacuum_enabled = off)", "sqlite": ""}.get(db.kind, "STATS_AUTO_RECALC = 0")
    db.sql(f"SET cte_max_recursion_depth = {rows};" * (db.kind == "mysql") +
           f"DROP TABLE IF EXISTS {table}; CREATE TABLE {table} ({columns}) {by_hand};"
           f"CREATE INDEX {table}_x ON {table} ({index});"
           f"INSERT INTO {table} SELECT {values} FROM (SELECT seq AS n FROM {numbers}) numbers;" +
           f"ANALYZE {'TABLE' * (db.kind in INNODB)} {table};" * is_analyzed)


def purge(db, table, *options, **expected):
    shutil.rmtree(db.data, ignore_errors=True)
    return db.drover("sql", "purge", "--url", db.url, "--table", table, *options, "--yes", "--target-ms", "30000",
                     **expected)


def count_reads(db, table):
    """Rows and index entries, also those that the index alone answers or rejects."""
    if db.kind == "postgres":  # a session reports its numbers when it ends
        until(lambda: db.number("SELECT count(*) FROM pg_stat_activity WHERE usename = 'drover'") == 1)
        return db.number(f"SELECT seq_tup_read + (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes i WHERE"
                         f" i.relid = t.relid) FROM pg_stat_user_tables t WHERE relname = '{table}'")
    status = dict(line.split("\t") for line in db.sql("SHOW GLOBAL STATUS LIKE '%r%';").splitlines())
    return int(status["Innodb_rows_read"] if db.kind == "mysql" else
               int(status["Rows_read"]) + int(status["Handler_icp_attempts"]) - int(status["Handler_icp_match"]))


def reads_of_purge(db, table, *options):
    before = count_reads(db, table)
    purge(db, table, *options)
    return count_reads(db, table) - before


def check_small_purges(db, is_analyzed):
    keys = pathlib.Path(db.folder + "-keys")
    keys.write_text("".join(f"{n}\n" for n in range(50001, 50101)))
    create(db, "large", "id int PRIMARY KEY, at int, note varchar(9)", "n, n * 37 % 100003, 'x'", 100000, "at",
           is_analyzed)
    reads = {selection: reads_of_purge(db, "large", *selection)
             for selection in (("--where", "at < 0"), ("--where", "at <= 100"), ("--keys-from", keys))}
    same(db.number("SELECT count(*) FROM large WHERE at <= 100 OR id BETWEEN 50001 AND 50100"), 0)
    must(all(100 < count <= 6000 for count in reads.values()), reads)


@case("postgres", long=SERVERS)
def a_small_purge_does_not_read_a_large_table(db):
    check_small_purges(db, is_analyzed=True)


@case("mariadb", "postgres", long=SERVERS)
def a_small_purge_needs_no_statistics(db):
    check_small_purges(db, is_analyzed=False)


@case("mariadb", long=INNODB)
def a_walk_along_the_key_does_not_read_the_rows_that_stay(db):
    """A few old rows lie far behind the others. The plan may read the table to look for oversize values."""
    for key, note, batch, passes in (("int", "varchar(9)", "1500", 0), ("int", "varchar(9)", "12600", 0),
                                     ("char(8)", "varchar(9)", "1500", 0), ("int", "longtext", "1500", 1)):
        reads = []
        for rows in 30000, 90000:
            create(db, "walked", f"id {key} PRIMARY KEY, at int, note {note}",
                   f"100000 + n, CASE WHEN n IN (27000, {rows}) THEN 7 ELSE n END, 'x'", rows, "at")
            reads.append(reads_of_purge(db, "walked", "--where", "at <= 25000", "--where-timezone", "UTC",
                                        "--batch-min", batch, "--batch-max", batch))
            same(db.number("SELECT count(*) FROM walked"), rows - 25002)
        must(round((reads[1] - reads[0]) / 60000) <= passes, (key, note, batch, reads))


@case("mariadb", long=INNODB)
def the_last_batch_is_right_whatever_became_of_the_plan(db):
    for change, left in (("UPDATE planned SET at = 0 WHERE id > 5600", 3600),
                         ("DROP INDEX planned_x ON planned", 4000),
                         ("INSERT INTO planned VALUES (6001, 0)", 4001)):
        create(db, "planned", "id int PRIMARY KEY, at int", "n, n", 6000, "at")
        purge(db, "planned", "--where", "at <= 2000", "--batch-max", "300", fault="erase.after@2=kill", code=KILLED)
        db.sql(change + ";")
        db.drover("run", "1")
        same(db.number("SELECT count(*) FROM planned"), left, change)


@case("postgres", long=SERVERS)
def a_long_list_of_keys_does_not_read_the_table(db):
    keys = pathlib.Path(db.folder + "-keys")
    uuid = "uuid" if db.kind == "postgres" else "char(32)"
    for columns, values, key in ((f"id {uuid} PRIMARY KEY", f"CAST(md5(concat(n)) AS {uuid})", "id"),
                                 ("id varchar(40) PRIMARY KEY", "concat('it''s ', md5(concat(n)))", "id"),
                                 ("a int, b int, c int, PRIMARY KEY (a, b, c)", "n % 100, n, 5", "a, b, c")):
        create(db, "listed", "at int, " + columns, "n, " + values, 50000, "at")
        keys.write_text(db.sql(f"SELECT concat_ws(',', {key}) FROM listed WHERE at % 100 < 10;"))
        reads = reads_of_purge(db, "listed", "--keys-from", keys)
        same(db.number("SELECT count(*) FROM listed WHERE at % 100 >= 10"), db.number("SELECT count(*) FROM listed"))
        must(db.number("SELECT count(*) FROM listed") == 45000 and reads < 150000, (columns, reads))


@case("postgres", "mysql", long=SERVERS)
def ages_of_a_few_tenants_use_their_index(db):
    create(db, "aged", "id int PRIMARY KEY, tenant int, at int", "n, n % 500, 1600000000 + n", 50000, "tenant, at")
    db.sql("CREATE INDEX aged_at ON aged (at);")
    reads = reads_of_purge(db, "aged", "--older-than", "forever", "--column", "at", "--age-per", "tenant",
                           "--age-for", "7=1d", "--age-for", "9=2d")
    must(db.number("SELECT count(*) FROM aged") == 49800 and reads < 10000, reads)


@case("mariadb", "postgres", long=SERVERS)
def a_few_rows_that_several_indexes_find_do_not_cost_the_table(db):
    now = int(time.time())
    create(db, "either", "id int PRIMARY KEY, tenant int, at bigint, note text",
           f"n, n % 1000, {now} - 60 * (60000 - n), 'x'", 60000, "tenant")
    db.sql("CREATE INDEX either_at ON either (at); CREATE TABLE gone (tenant int PRIMARY KEY);"
           f"INSERT INTO gone VALUES (3), (5); ANALYZE {'TABLE' * (db.kind in INNODB)} either, gone;")
    for selection, left in ((("--where", f"tenant = 1 OR at <= {now - 60 * 59900}"), 59841),
                            (("--where", "tenant IN (SELECT tenant FROM gone)"), 59723),
                            (("--older-than", "100d", "--column", "at", "--age-per", "tenant", "--age-for", "7=1h"),
                             59664)):
        reads = reads_of_purge(db, "either", *selection, "--batch-max", "40")
        same(db.number("SELECT count(*) FROM either"), left)
        # MySQL merges no indexes if one of them has a range for the whole expression.
        must(reads < 20000 or (db.kind, selection[0]) == ("mysql", "--older-than"), (selection, reads))
    # An index that has the column only in second place is read whole.
    db.sql(f"DROP INDEX either_x {'ON either' * (db.kind in INNODB)}; CREATE INDEX either_y ON either (at, tenant);")
    for selection in ("--where", "tenant = 9"), ("--where", "tenant = 9 OR note = 'y'"):
        must("--allow-scan" in db.drover("sql", "purge", "--url", db.url, "--table", "either", *selection, "--yes",
                                         code=REFUSED, fault="plan.light_scan=limit:100"), selection)
    db.drover("rollback", "1", "--yes")
    same(db.number("SELECT count(*) FROM either"), 59723)


@case("mariadb", long=SERVERS)
def thousands_of_tenants_use_their_index(db):
    create(db, "many", "id int PRIMARY KEY, tenant int", "n, n", 100000, "tenant")
    reads = reads_of_purge(db, "many", "--where", f"tenant IN ({', '.join(map(str, range(7, 10500, 7)))})")
    must(db.number("SELECT count(*) FROM many") == 98501 and reads < 50000, reads)


@case("mysql", long=INNODB)
def durations_are_found_by_their_key_and_by_a_filter(db):
    db.sql("CREATE TABLE lasting (v time(2) PRIMARY KEY, owner int, took time(2));"
           "INSERT INTO lasting VALUES ('-1:00', 1, '0:00'), ('10:00', 1, '10:00'), ('100:00', 1, '100:00'),"
           " ('11:00', 2, '11:00');")
    db.there_and_back("lasting", "owner = 1")
    for condition, left in ({"in": ["10:00:00", "100:00:00"]}, 2), ({"eq": "100:00:00"}, 3):
        shutil.rmtree(db.data)
        job = pathlib.Path(db.folder + "-job")
        job.write_text(json.dumps({"kind": "purge", "store": db.url, "database": "drover", "collection": "lasting",
                                   "filter": {"took": condition}, "allow_scan": True}))
        db.drover("run", job, "--yes")
        same((db.number("SELECT count(*) FROM lasting"), db.number("SELECT count(*) FROM lasting WHERE took = 0")),
             (left, 1))
        db.drover("rollback", "1", "--yes")


@case("postgres")
def a_listed_key_is_not_cut_to_fit_its_domain(db):
    keys = pathlib.Path(db.folder + "-keys")
    db.sql("CREATE DOMAIN code AS varchar(5) CHECK (VALUE <> 'bad'); CREATE DOMAIN amount AS numeric(6, 2);"
           "CREATE TABLE coded (id code PRIMARY KEY); INSERT INTO coded VALUES ('ABCDE'), ('ZZZZ'), ('C');"
           "CREATE TABLE priced (a int, p amount, PRIMARY KEY (a, p));"
           "INSERT INTO priced SELECT n, 1.23 FROM generate_series(1, 40) n;")
    for table, listed, left in (("coded", "ABCDE-OTHER\n", 3), ("coded", "bad\nZZZZ\n", 2),
                                ("priced", "".join(f"{n},1.234\n" for n in range(1, 31)), 40)):
        keys.write_text(listed)
        purge(db, table, "--keys-from", keys)
        same(db.number(f"SELECT count(*) FROM {table}"), left)


@case("postgres", "mariadb")
def an_irreversible_purge_fills_its_batches_along_any_index(db):
    for values in "n", "floor(n / 100)":
        create(db, "filled", "id int PRIMARY KEY, at int", f"n, {values}", 12000, "at")
        purge(db, "filled", "--where", "id <= 11000 AND at >= 0", "--order-by", "at", "--irreversible",
              "--batch-min", "1000", "--batch-max", "1000", fault="erase.after@20=kill")
        same((db.number("SELECT count(*) FROM filled"), db.items()["done"]), (1000, 11000))


@case("postgres")
def a_login_that_cannot_lock_rows_survives_a_batch_that_was_too_large(db):
    create(db, "grown", "id int PRIMARY KEY, note text", "n, repeat('x', CASE WHEN n > 600 THEN 2000 ELSE 1 END)", 3000,
           "id")
    db.sql("REVOKE UPDATE ON grown FROM drover;")
    purge(db, "grown", "--where", "id <= 2500", "--batch-bytes", "200000")
    same(db.number("SELECT count(*) FROM grown"), 500)


@case("postgres")
def the_newest_rows_of_a_partitioned_table_are_kept(db):
    db.sql("CREATE TABLE parted (id int, at int, g int, PRIMARY KEY (g, at, id)) PARTITION BY RANGE (at);"
           "CREATE TABLE parted0 PARTITION OF parted FOR VALUES FROM (0) TO (500);"
           "CREATE TABLE parted1 PARTITION OF parted FOR VALUES FROM (500) TO (2000);"
           "INSERT INTO parted SELECT n, n, n % 10 FROM generate_series(1, 1000) n;")
    purge(db, "parted", "--where", "public.parted.at <= 100", "--allow-scan")
    purge(db, "parted", "--keep-newest", "5", "--newest-by", "at", "--newest-per", "g")
    same(db.sql("SELECT min(at), count(*) FROM parted;").split(), ["951", "50"])


@case("postgres")
def an_expression_may_have_a_deep_plan(db):
    create(db, "deep", "id int PRIMARY KEY, at int", "n, n", 2000, "at")
    db.sql("CREATE TABLE due AS SELECT 100 AS at;")
    purge(db, "deep", "--where", "at <= " + "(SELECT max(at) FROM due WHERE at <= " * 12 + "100" + ")" * 12)
    same(db.number("SELECT count(*) FROM deep"), 1900)


@case("mariadb", "postgres", long=ALL)
def the_guard_refuses_all_rows_and_passes_all_but_one(db):
    keys = pathlib.Path(db.folder + "-keys")
    keys.write_text("".join(f"{n}\n" for n in range(1, 5001)))
    for is_analyzed in (False, True) if IS_LONG else [db.kind == "postgres"]:
        create(db, "guarded", "id int PRIMARY KEY, at int", "n, 5001 - n", 5000, "at", is_analyzed)
        for selection in ("--where", "at > 0"), ("--where", "id > 0"), ("--keys-from", keys):
            must("--allow-all" in purge(db, "guarded", *selection, code=REFUSED), selection)
        for row, at in (1, "0"), (2500, "NULL"), (5000, "0"):
            db.sql(f"UPDATE guarded SET at = CASE WHEN id = {row} THEN {at} ELSE 5001 - id END;")
            plan = json.JSONDecoder().raw_decode(purge(db, "guarded", "--where", "at > 0", "--dry-run", "--json"))[0]
            same(plan["parts"][0]["estimated"], 4999)
        db.sql("INSERT INTO guarded VALUES (5001, 1);")
        purge(db, "guarded", "--keys-from", keys)
        same(db.rows("guarded", columns="id"), ["5001"])


def newest(count, per):
    return "--keep-newest", str(count), "--newest-by", "at", *(word for name in per for word in ("--newest-per", name))


def find_kept(db, table, count, per, key):
    """The rows that stay, by the database's own ranking."""
    counted = " AND ".join(f"{name} IS NOT NULL" for name in (*per, "at"))
    return sorted(db.sql(
        f"SELECT n FROM (SELECT n, row_number() OVER ({'PARTITION BY ' * bool(per)}{', '.join(per)} ORDER BY "
        f"{', '.join(f'{name} DESC' for name in ('at', *key))}) AS place FROM {table} WHERE {counted}) ranked"
        f" WHERE place <= {count} UNION ALL SELECT n FROM {table} WHERE NOT ({counted});").splitlines())


@case("mariadb", "postgres", long=SERVERS)
def ten_times_the_rows_cost_about_ten_times_the_reads(db):
    """Each parent has a tenth of the rows, and keeps a fifth of them."""
    small, reads = 2000 if IS_LONG else 1000, {}
    for per in (), ("a",):
        for at in "n", "7":
            for rows in small, 10 * small:
                create(db, "ranked", "n int PRIMARY KEY, a int, at int", f"n, n % 10, {at}", rows,
                       ", ".join((*per, "at")))
                count = rows // (50 if per else 5)
                kept = find_kept(db, "ranked", count, per, ["n"])
                reads.setdefault((per, at), []).append(reads_of_purge(db, "ranked", *newest(count, per)))
                same(db.rows("ranked", columns="n"), kept)
    must(all(large <= 20 * few for few, large in reads.values()), reads)


@case("mariadb", "postgres", long=SERVERS)
def a_night_ranks_only_the_parents_that_have_old_rows(db):
    """Of the 60 old rows, 20 are all that their parents have."""
    now = int(time.time()) - 1800
    for per, left in (("a",), 59960), ((), 59940):
        create(db, "nightly", "n int PRIMARY KEY, a int, at bigint",
               f"n, CASE WHEN n <= 20 THEN 90000 + n % 5 WHEN n <= 72 THEN 0 ELSE n / 12 END, "
               f"{now} - 3600 * (60000 - n)", 60000, ", ".join((*per, "at")))
        db.sql(f"CREATE INDEX nightly_at ON nightly (at); ANALYZE {'TABLE' * (db.kind in INNODB)} nightly;")
        options = *newest(4, per), "--older-than", "59940h", "--column", "at"
        plan = json.JSONDecoder().raw_decode(purge(db, "nightly", *options, "--dry-run", "--json"))[0]
        same(plan["parts"][0].get("warning"), None)
        oldest = time.gmtime(now - 3600 * (60000 - (21 if per else 1)))
        same(plan["oldest_overdue"][:19], time.strftime("%Y-%m-%dT%H:%M:%S", oldest))
        for night in "first", "second":
            reads = reads_of_purge(db, "nightly", *options)
            must(db.number("SELECT count(*) FROM nightly") == left and reads < 15000, (per, night, reads))


@case("mysql", long=SERVERS)
def the_cutoff_of_a_parent_is_not_sought_among_all_rows(db):
    now = int(time.time())
    create(db, "shared", "n int PRIMARY KEY, a int, b int, at bigint",
           f"n, n % 25, n % 16, {now} - 3600 * (40000 - n) - 1800", 40000, "at")
    for index, left in ("b, a, at", 39600), ("b DESC, a, at DESC", 39200):
        db.sql(f"CREATE INDEX shared_y ON shared ({index}); ANALYZE {'TABLE' * (db.kind in INNODB)} shared;")
        reads = reads_of_purge(db, "shared", *newest(5, "ab"), "--older-than", f"{left}h", "--column", "at")
        must(db.number("SELECT count(*) FROM shared") == left and reads < 200000, (index, reads))
        db.sql(f"DROP INDEX shared_y {'ON shared' * (db.kind in INNODB)};")


@case("mariadb", long=INNODB)
def the_newest_by_an_enum_are_kept_although_they_are_old(db):
    create(db, "graded", "n int PRIMARY KEY, grade enum('low', 'medium', 'high'), at bigint",
           "n, CASE n WHEN 1 THEN 'high' WHEN 2 THEN 'medium' ELSE 'low' END,"
           f" CASE WHEN n <= 5 THEN 1600000000 ELSE {int(time.time())} END", 200, "grade")
    purge(db, "graded", "--keep-newest", "2", "--newest-by", "grade", "--older-than", "1d", "--column", "at")
    same(db.rows("graded", "n <= 5", columns="n"), ["1", "2"])


@case(*INNODB)
def rows_are_ranked_as_their_types_sort(db):
    """The texts are in another order than the numbers. The times begin in the hour that Berlin repeats."""
    db.load_zone("Europe/Berlin")
    stamp = "TIMESTAMP '2021-10-31 00:00:00' + INTERVAL n MINUTE"
    for kind, value in (("enum('z', 'm', 'a')", "1 + n % 3"), ("set('z', 'm', 'a')", "1 + n % 7"),
                        ("bit(9)", "n * 4"), ("timestamp(3)", stamp)):
        for per, columns, values in (((), f"at {kind} NULL, k int", f"{value}, n"),
                                     (("a",), f"at {kind} NULL, k int", f"{value}, n"),
                                     (("a",), f"at int, k {kind}", f"1, {value}"),
                                     (("k",), f"at int, k {kind}", "n, " + value.replace("n ", "(n % 2 * 60) "))):
            create(db, "sorted", f"n int, a int, {columns}, PRIMARY KEY (k, n)", f"n, n % 2, {values}", 100,
                   ", ".join((*per, "at")))
            kept = find_kept(db, "sorted", 15, per, ["k", "n"])
            options = *newest(15, per), "--where", "n > 0", "--where-timezone"
            said = purge(db, "sorted", *options, "Europe/Berlin")
            if (db.kind, per, value) == ("mysql", ("k",), stamp):
                must("--where-timezone" in said and set(kept) <= set(db.rows("sorted", columns="n")), said)
                purge(db, "sorted", *options, "UTC")
            same(db.rows("sorted", columns="n"), kept, (per, columns))


@case("mysql", long=INNODB)
def the_repeated_hour_is_ranked_and_walked_without_help_from_an_index(db):
    db.load_zone("Europe/Berlin")
    stamp = "TIMESTAMP '2021-10-30 23:30:00' + INTERVAL 10 * (n DIV 4) MINUTE"
    zoned = "--where", "n > 0", "--where-timezone", "Europe/Berlin", "--allow-scan", "--batch-max", "7"
    for key, more in (["a", "at", "n"], ()), (["n"], ("--older-than", "1d", "--column", "at")):
        create(db, "repeated", f"n int, a int, at timestamp NOT NULL, PRIMARY KEY ({', '.join(key)})",
               f"n, n % 2, {stamp}", 56, "n")
        kept = find_kept(db, "repeated", 5, ["a"], key)
        purge(db, "repeated", *newest(5, "a"), *zoned, *more)
        same(db.rows("repeated", columns="n"), kept, key)
    create(db, "repeated", "n int PRIMARY KEY, a timestamp NULL, at int",
           "n, TIMESTAMP '2021-10-31 00:30:00' + INTERVAL n % 2 HOUR, n", 8, "n")
    purge(db, "repeated", *newest(1, "a"), *zoned)
    same(db.rows("repeated", "n > 6", columns="n"), ["7", "8"])


@case("postgres")
def a_subquery_that_selects_more_than_expected_is_counted_against_the_whole_table(db):
    """By the statistics, the subquery finds one tenant."""
    create(db, "guessed", "id int PRIMARY KEY, tenant int", "n, n % 1000", 100000, "tenant")
    db.sql("CREATE TABLE few (tenant int PRIMARY KEY) WITH (autovacuum_enabled = off); INSERT INTO few VALUES (0);"
           "ANALYZE few; INSERT INTO few SELECT generate_series(1, 149);")
    said = purge(db, "guessed", "--where", "tenant IN (SELECT tenant FROM few)", "--dry-run")
    must("15,000" in said and "100,000" in said and "about" not in said, said)


def draw_ranking(db, seed):
    """Ties and NULLs everywhere. Returns the count, the parent's columns and the key."""
    draw = random.Random(f"{db.kind} {seed}")
    per, key = ((), ("a",), ("a", "b"), ("b", "a"))[seed % 4], draw.choice((["n"], ["k", "n"], ["k", "j"]))
    text = "CASE n % 3 WHEN 0 THEN 'x' WHEN 1 THEN 'it''s' ELSE 'Y' END"
    create(db, "drawn", f"n int NOT NULL, k varchar(9) NOT NULL, j int NOT NULL, a int, b varchar(9), at int,"
           f" PRIMARY KEY ({', '.join(key)})",
           f"n, {text}, n * 37 % 4001, nullif(n * 11 % {draw.choice((4, 17, 130))}, 3),"
           f" CASE WHEN n % 19 > 0 THEN {text.replace('n % 3', 'n % 5')} END,"
           f" nullif(n * 7 % {draw.choice((1, 5, 41, 5003))}, 2)", 3200 if seed % 3 == 2 else 700,
           ", ".join((*per, "at")), draw.random() < 0.5)
    return draw.choice((1, 2, 3)), per, key


@case(*USUAL, long=ALL)
def the_rows_that_stay_are_those_of_row_number(db):
    for seed in range(48 if IS_LONG else 4):
        count, per, key = draw_ranking(db, seed)
        whole, kept = db.rows("drawn"), find_kept(db, "drawn", count, per, key)
        purge(db, "drawn", *newest(count, per), "--batch-max", "300")
        same(db.rows("drawn", columns="n"), kept, f"seed {seed}")
        db.drover("rollback", "1", "--yes")
        same(db.rows("drawn"), whole, f"seed {seed}")


@case(*USUAL, long=ALL)
def older_rows_stay_for_kept_ones_that_are_deleted_in_mid_run(db):
    for per, at in (("a", "b"), "n"), (("a", "b"), "7"), ((), "7"):
        create(db, "shrinking", "k int, n int, a int, b int, at int, PRIMARY KEY (k, n)",
               f"1, n, n % 2, n % 3, {at}", 600, ", ".join((*per, "at")))
        purge(db, "shrinking", *newest(10, per), "--batch-max", "40", fault="erase.after@2=kill", code=KILLED)
        db.sql("DELETE FROM shrinking WHERE n > 592;")
        kept = find_kept(db, "shrinking", 10, per, ["k", "n"])
        same(len(kept), 60 if per else 10)
        db.drover("run", "1")
        same(db.rows("shrinking", columns="n"), kept, (per, at))


@case("sqlite")
def an_irreversible_ranking_is_right_beside_a_writer(db):
    """The writer deletes kept rows of the last parent, but only while that parent has all of its older rows."""
    create(db, "written", "n int PRIMARY KEY, a int, at int", "n, (n - 1) / 500, n % 100", 3000, "a, at")
    db.sql("PRAGMA journal_mode = WAL; CREATE TABLE beats (n int);")
    is_over = threading.Event()

    def write():
        with contextlib.closing(Sqlite(db.folder, 60)) as writer:
            while not is_over.wait(0.002):
                writer.query("INSERT INTO beats VALUES (1)")
                writer.query("DELETE FROM written WHERE a = 5 AND at = 99 AND (SELECT count(*) FROM written) < 3000"
                             " AND (SELECT count(*) FROM written WHERE a = 5) = 500")

    thread = threading.Thread(target=write)
    thread.start()
    try:
        purge(db, "written", *newest(20, ["a"]), "--irreversible", "--batch-max", "100",
              fault="erase.after@2=delay:200")
    finally:
        is_over.set()
        thread.join()
    same(db.rows("written", "a < 5 AND at < 96"), [])
    same(db.sql("SELECT count(*) FROM written GROUP BY a;").split(), ["20"] * 6)
    same(db.sql("SELECT min(at), max(at) FROM written WHERE a = 5;").strip(), "95|98")


if __name__ == "__main__":
    sys.exit(run_cases(open_site))
