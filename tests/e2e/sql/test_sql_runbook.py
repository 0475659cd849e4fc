#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""`sql run` takes the other lines of a runbook. The judge is the database's own client, on the same tables."""
import json
import pathlib
import re
import sys

import paths  # noqa: F401
from harness import KILLED, case, for_any_store, run_cases, serving, start_over, wait_for
from sql_site import open_site

MYSQL = ("mariadb", "mysql")
ENGINES = ("sqlite", "postgres", *MYSQL)
DUMP = "SELECT * FROM t ORDER BY id; SELECT * FROM u ORDER BY id;"

RUNBOOKS = {"sqlite": (
    """.bail on
.headers on
.mode column
PRAGMA foreign_keys = OFF; PRAGMA main.cache_size = -2000; PRAGMA case_sensitive_like = 0;
.print before
SELECT count(*) FROM t; EXPLAIN QUERY PLAN DELETE FROM t WHERE n = 1;
SAVEPOINT a; DELETE FROM t WHERE n < 4; SELECT changes(); UPDATE u SET s = 'x;' WHERE id = 2; RELEASE a;
PRAGMA integrity_check; PRAGMA optimize; ANALYZE; VACUUM;
.quit
DELETE FROM u WHERE id = 9;""",
), "postgres": (
    r"""\set ON_ERROR_STOP on
\timing on
\pset null '-' \x auto
\set low 3
\set word 'it''s \\ ok'
\set tbl t
SET statement_timeout = '5s'; SET lock_timeout TO '1s'; SET client_encoding = 'UTF8';
SET standard_conforming_strings = on; SET DateStyle = 'ISO, MDY'; RESET ROLE;
BEGIN ISOLATION LEVEL SERIALIZABLE;
LOCK TABLE t IN SHARE MODE;
\echo deleting below :low
SELECT * FROM t WHERE n < :low FOR UPDATE;
DELETE FROM :"tbl" WHERE n::int < :low;
SELECT min(id) AS id, now() - interval '1 day' AS at FROM t \gset first_
UPDATE u SET s = :'word' WHERE id = :first_id AND now() > :'first_at' \g
COMMIT;
SHOW search_path; EXPLAIN DELETE FROM t WHERE n = 1; VACUUM (ANALYZE) t; VACUUM FULL u;""",
    """SELECT pg_catalog.set_config('search_path', '', false);
SET row_security = off; SET xmloption = content; DELETE FROM public.t WHERE id = 1;""",
    """SET TIME ZONE 'Asia/Tokyo'; UPDATE t SET s = to_timestamp(n)::text WHERE id < 3;
BEGIN; SET LOCAL TIME ZONE -7; UPDATE t SET s = to_timestamp(n)::text WHERE id = 4; COMMIT;
UPDATE t SET s = to_timestamp(n)::text WHERE id = 5;
SET timezone = 'UTC+3'; UPDATE t SET s = to_timestamp(n)::text WHERE id = 6;""",
), "mariadb": (
    r"""/*!40101 SET @OLD_CLIENT=@@CHARACTER_SET_CLIENT */;
/*!40101 SET NAMES utf8mb4 */;
/*!40103 SET @OLD_ZONE=@@TIME_ZONE */;
/*!40103 SET TIME_ZONE='+05:30' */;
/*!40014 SET @OLD_KEYS=@@FOREIGN_KEY_CHECKS, FOREIGN_KEY_CHECKS=0 */;
/*!40101 SET @OLD_MODE=@@SQL_MODE, SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;
LOCK TABLES t WRITE;
UPDATE t SET s = FROM_UNIXTIME(n) WHERE id < 3;
UNLOCK TABLES;
/*!40103 SET TIME_ZONE=@OLD_ZONE */;
/*!40101 SET SQL_MODE=@OLD_MODE */;
/*!40014 SET FOREIGN_KEY_CHECKS=@OLD_KEYS */;
/*!40101 SET CHARACTER_SET_CLIENT=@OLD_CLIENT */;
UPDATE t SET s = FROM_UNIXTIME(n) WHERE id = 4;""",
    r"""SET autocommit = 0, SESSION sql_safe_updates = 0;
SET @Low := 3, @third = 1 / 3, @price = 1.50, @real = 1e0 / 3, @minus = -2, @none = NULL;
SET @word = "it's \\ ok", @bytes = x'41', @big = 18446744073709551615;
SELECT * FROM t WHERE n < @low\G
DELETE FROM t WHERE n < @LOW;
SET @gone = ROW_COUNT();
SELECT MIN(id), MAX(n) INTO @first, @`top` FROM t;
SET @next = (SELECT id FROM t WHERE id > @first ORDER BY id LIMIT 1);
SELECT @count := COUNT(*) FROM t;
SELECT id INTO @low FROM t WHERE id < 0;
UPDATE u SET s = CONCAT_WS('|', @third, @price, @real, 5-@minus, @none, @word, @bytes, @big) WHERE id = @first;
UPDATE u SET s = @price / 7 WHERE id = 20;
UPDATE u SET s = CONCAT_WS('|', @gone, @top, @count, @low, '@low') WHERE id = @next;
COMMIT;
SHOW TABLES; EXPLAIN DELETE FROM t WHERE n = 1; ANALYZE TABLE t; OPTIMIZE TABLE u;""",
    """SET group_concat_max_len = 9; SELECT GROUP_CONCAT(id ORDER BY id) INTO @ids FROM t;
DELETE FROM t WHERE FIND_IN_SET(id, @ids)""",
    """SET @n = 100, @top = 9; UPDATE t SET n = (@n := @n + 1) WHERE id < @top ORDER BY id DESC;
SET @n = (SELECT max(n) FROM t); DELETE t, u FROM t JOIN u ON u.id = t.id WHERE t.n = @n;""",
    "SET @s = 'ROW 1' COLLATE utf8mb4_bin; DELETE FROM t WHERE s = @s OR id = 2",
)}

REFUSED = {"sqlite": (
    "CREATE TRIGGER x AFTER DELETE ON t BEGIN SELECT CASE 1 WHEN 1 THEN 2 END; DELETE FROM u; END;",
    ".read other.sql", ".output saved.csv", "PRAGMA case_sensitive_like = ON;", "PRAGMA user_version = 2;",
    "VACUUM INTO 'copy.db';", "ATTACH 'x' AS x;",
), "postgres": (
    "DO $$ BEGIN DELETE FROM t; DELETE FROM u; END $$;", r"\c other", r"\i other.sql", r"\if true", r"\set a `date`",
    "SET ROLE pg_monitor;", "SET session_replication_role = replica;", "SET DateStyle = 'ISO, DMY';",
    "SET app.tenant = 5;", "SET LOCAL search_path = pg_catalog;", "SELECT * INTO saved FROM t;",
    r"SELECT 'DELETE FROM t' \gexec", "SELECT pg_cancel_backend(0);", "DELETE FROM t WHERE s = :'unset';",
    "EXPLAIN ANALYZE DELETE FROM t;", "WITH x AS (INSERT INTO t VALUES (99) RETURNING id) SELECT * FROM x;",
), "mariadb": (
    "CREATE TRIGGER x AFTER DELETE ON t FOR EACH ROW BEGIN IF 1 THEN SET @a = 1; END IF; DELETE FROM u; END;",
    "source other.sql", "SET sql_mode = 'PIPES_AS_CONCAT';", "SET GLOBAL wait_timeout = 5;", "SET ROLE admin;",
    "SET div_precision_increment = 9;", "SELECT * FROM t INTO OUTFILE 'saved';", "DELETE FROM t WHERE id = @unset;",
    "USE nowhere;", "ANALYZE DELETE FROM t;",
)}
REFUSED_EVERYWHERE = (
    "INSERT INTO t (id) VALUES (99);", "ALTER TABLE t ADD z int;", "TRUNCATE TABLE u;", "SELECT * FORM t;",
    "UPDATE t SET s = \u2018x\u2019 WHERE id = 1;",
    "SELECT nope FROM t;", "UPDATE u SET id = -id WHERE id = 1;", "ROLLBACK TO SAVEPOINT a;",
    "BEGIN; DELETE FROM t WHERE id = 3; ROLLBACK;",
)


def create(site):
    for name in "tu":
        site.sql(f"DROP TABLE IF EXISTS {name};")
        site.fill(name, "id int PRIMARY KEY, n int, s varchar(200)", "n, n, 'row 1'", rows=30)
    return site.sql(DUMP)


def run(site, sql, *words, **expected):
    path = pathlib.Path(site.folder + ".sql")
    path.write_bytes(sql.encode() if isinstance(sql, str) else sql)
    return site.drover("sql", "run", "--url", site.url, "--yes", "--allow-scan", "-f", path, *words, **expected)


def result(said):
    return json.JSONDecoder().raw_decode(said)[0]


def refused_lines(site, sql, code=4):
    said = run(site, sql, code=code)
    return sorted({int(line) for line in re.findall(r"line (\d+):", said)})


def stored(site):
    return b"".join(f.read_bytes() for f in pathlib.Path(site.data).rglob("*") if f.is_file())


@case(*ENGINES)
def runbooks_give_what_the_client_gives(site):
    for sql in RUNBOOKS[site.dialect]:
        create(site)
        site.sql(sql)
        wanted = site.sql(DUMP)
        before = create(site)
        run(site, sql, "--dry-run")
        assert site.sql(DUMP) == before != wanted
        said = run(site, sql)
        assert site.sql(DUMP) == wanted and "went on" not in said, (sql, said, wanted, site.sql(DUMP))
        site.drover("rollback", "last", "--yes")
        assert site.sql(DUMP) == before, sql


@case(*ENGINES)
def all_refusals_come_at_once(site):
    before = create(site)
    lines = ("DELETE FROM t WHERE id = 1;", *REFUSED[site.dialect], *REFUSED_EVERYWHERE)
    assert refused_lines(site, "\n".join(lines)) == list(range(2, len(lines) + 1))
    unfinished = {"sqlite": "SAVEPOINT a;", "postgres": "\\set AUTOCOMMIT off\n", "mariadb": "SET autocommit = 0;"}
    for sql in (unfinished[site.dialect] + lines[0], lines[0] + "ROLLBACK;", "SELECT 1;"):
        run(site, sql, code=4)
    if site.dialect == "postgres":
        run(site, "\\unset AUTOCOMMIT\n" + lines[0], code=4)
    if site.dialect == "mariadb":
        sql = "DELIMITER $$\nCREATE PROCEDURE p() BEGIN SELECT 1; SELECT 2; END$$\nDELIMITER ;\nDROP TABLE u;"
        assert refused_lines(site, sql) == [2, 4]
    assert site.sql(DUMP) == before


@case(*ENGINES)
def rows_that_earlier_lines_leave_alone_are_tried_first(site):
    site.fill("t", "id int PRIMARY KEY, n int CHECK (n < 100), code int UNIQUE", "n, n * 10, n", rows=9)
    double = "UPDATE t SET n = n * 2 WHERE id > 1;"
    assert refused_lines(site, "DELETE FROM t WHERE id > 7;\n" + double, code=3) == [2]
    assert len(site.rows("t")) == 9
    run(site, "DELETE FROM t WHERE id > 4;" + double + "UPDATE t SET code = 9 WHERE id = 1;")
    assert site.rows("t", columns="n + code") == ["19", "42", "63", "84"]


@case("sqlite", "mariadb")
def foreign_keys_cannot_be_turned_off(site):
    site.fill("p", "id int PRIMARY KEY", "n", rows=9)
    site.fill("c", "id int PRIMARY KEY, p int, FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE", "n, n", rows=4)
    off = "PRAGMA foreign_keys = OFF;" if site.kind == "sqlite" else "SET foreign_key_checks = 0;"
    for sql in "DELETE FROM p WHERE id = 1", "UPDATE c SET p = 77 WHERE id = 1":
        run(site, off + sql, "--with-children", code=4)
    run(site, off + "DELETE FROM p WHERE id = 1", code=4)
    run(site, off + "DELETE FROM c WHERE id = 1; DELETE FROM p WHERE id IN (1, 9)")
    assert (len(site.rows("p")), len(site.rows("c"))) == (7, 3)


@case("mariadb", long=("mysql",))
def a_variable_never_differs_from_the_clients(site):
    site.fill("w", "id int PRIMARY KEY, word varchar(9)", "n, if(n = 1, 'Ab', 'ab')", rows=3)
    run(site, "UPDATE w SET word = 'ab' WHERE id < 3; SET @n = ROW_COUNT(); DELETE FROM w WHERE id = @n", code=4)
    run(site, "DELETE FROM w WHERE id = ROW_COUNT()", code=4)
    site.admin("CREATE TRIGGER skips BEFORE UPDATE ON w FOR EACH ROW SET NEW.word = if(@skip, NEW.word, 'x');")
    assert "@skip" in run(site, "SET @skip = 1; UPDATE w SET word = 'c' WHERE id = 1", "--allow-triggers", code=4)
    run(site, "SET @w = BINARY 'ab'; DELETE FROM w WHERE word = @w")
    assert site.rows("w", columns="word") == ["Ab"]


@case("postgres")
def gset_writes_a_boolean_as_psql_does(site):
    site.fill("w", "id int PRIMARY KEY, word text", "n, NULL", rows=3)
    run(site, "SELECT true AS yes, 1 AS one \\gset\nUPDATE w SET word = :'yes' || :'one' WHERE id = 1;")
    assert site.rows("w", "id = 1", "word") == ["t1"]


@case(*ENGINES)
def one_change_stays_a_plain_job(site):
    create(site)
    head = {"sqlite": ".print hello\nVACUUM;", "postgres": "\\echo hello\nSET work_mem = '8MB';",
            "mariadb": "SET @a = 1;"}[site.dialect]
    done = result(run(site, head + "BEGIN; DELETE FROM t WHERE id = 1; COMMIT;", "--json"))
    assert done["kind"] == "sql.purge"


@case(*ENGINES)
def a_file_has_one_clock(site):
    create(site)
    now = {"sqlite": "strftime('%Y-%m-%d %H:%M:%f', 'now')", "postgres": "now()::text",
           "mariadb": "CONCAT(NOW(6))"}[site.dialect]
    late = {"sqlite": f"UPDATE t SET s = {now} WHERE id = 2;",
            "postgres": f"SELECT {now} AS at \\gset\nUPDATE t SET s = :'at' WHERE id = 2;",
            "mariadb": f"SELECT {now} INTO @at FROM t LIMIT 1; UPDATE t SET s = @at WHERE id = 2;"}[site.dialect]
    sql = f"UPDATE t SET s = {now} WHERE id = 1; {late} UPDATE t SET s = {now} WHERE id = 3; SELECT {now};"
    run(site, sql, fault="child.stored@1=kill", code=KILLED)
    killed_at = site.sql("SELECT CURRENT_TIMESTAMP;")[:19]
    wait_for("another second", lambda: site.sql("SELECT CURRENT_TIMESTAMP;")[:19] != killed_at)
    checks = result(site.drover("run", "1", "--yes", "--json"))["checks"]
    assert site.rows("t", "id <= 3", "s") == checks[0]["rows"][0] * 3


@case("postgres", *MYSQL)
def a_variable_is_computed_once(site):
    read = {"postgres": "SELECT min(n) AS low FROM t \\gset\n", "mariadb": "SET @low = (SELECT min(n) FROM t);"}
    low = ":low" if site.kind == "postgres" else "@low"
    sql = (f"DELETE FROM t WHERE id = 1; {read[site.dialect]} DELETE FROM t WHERE n = {low};"
           f"DELETE FROM u WHERE n = {low};")
    for fault in "runbook.assigned@1=kill", "child.stored@3=kill":
        start_over(site)
        create(site)
        run(site, sql, fault=fault, code=KILLED)
        site.sql("UPDATE t SET n = 0 WHERE id = 30;")
        site.drover("run", "1", "--yes")
        assert (site.rows("t", "id < 4", "id"), site.rows("u", "id < 4", "id")) == (["3"], ["1", "3"])
        assert len(site.rows("t")) == 28
    if site.kind in MYSQL:
        sql = "SET @n = 0;\nUPDATE t SET n = (@n := @n + 1) WHERE id < 9;\nDELETE FROM u WHERE id = @n;"
        assert refused_lines(site, sql) == [3]


@case("postgres", "mariadb")
def a_daemon_keeps_variables_encrypted_and_stores_named(site):
    create(site)
    site.sql("UPDATE u SET s = 'hidden-value' WHERE id = 7;")
    read = {"postgres": "SET search_path = pg_catalog, public; SELECT s FROM u WHERE id = 7 \\gset\n",
            "mariadb": "SELECT s INTO @s FROM u WHERE id = 7;"}[site.dialect]
    show = "SELECT :'s';" if site.kind == "postgres" else "SELECT @s;"
    sql = f"{read} DELETE FROM t WHERE id = 1; {read} DELETE FROM t WHERE id = 2; {show}"
    config = pathlib.Path(site.folder + ".json")
    config.write_text(json.dumps({"stores": {"shop": site.url}}))
    config.chmod(0o600)
    site.drover("key", "create", site.folder + ".key")
    for words, code in ((), 5), (("--allow-rows",), 0):
        with serving("--data", site.data, "--config", str(config), *words) as daemon:
            said = site.drover("--server", daemon.url, "sql", "run", "--url", "shop", "--yes", sql, code=code)
            assert ("hidden-value" in said, len(site.rows("t"))) == ((True, 28) if code == 0 else (False, 30))
    assert b"hidden-value" not in stored(site)
    site.drover("rollback", "1", "--yes", "--config", config)
    assert len(site.rows("t")) == 30


@case("postgres", *MYSQL)
def another_schema_reaches_subqueries_and_functions(site):
    before = create(site)
    if site.kind == "postgres":
        site.sql("CREATE SCHEMA other;")
        enter, body = "SET search_path TO other, public;", "LANGUAGE sql STABLE AS 'SELECT max(id) FROM u'"
    else:
        site.admin("DROP DATABASE IF EXISTS other; CREATE DATABASE other;"
                   "SET GLOBAL log_bin_trust_function_creators = 1;"
                   f"GRANT ALL ON other.* TO {site.sql('SELECT CURRENT_USER();').strip().replace('@%', '')};")
        enter, body = "USE other;", "READS SQL DATA RETURN (SELECT max(id) FROM u)"
    site.fill("other.t", "id int PRIMARY KEY", "n", rows=9)
    site.fill("other.u", "id int PRIMARY KEY", "n + 1", rows=3)
    site.sql(f"{enter} CREATE FUNCTION top() RETURNS int {body};")
    first = "DELETE FROM t WHERE id IN (SELECT min(id) FROM u) OR id = top();"
    joined = "DELETE u FROM u JOIN t x ON x.id = u.id AND x.id = 3;"
    second = "DELETE FROM u WHERE id = 3;" if site.kind == "postgres" else joined
    for sql in first, first + second + "SELECT count(*) FROM u;":
        done = result(run(site, enter + sql, "--json", "--accept", "unchecked-rows:t"))
        assert site.rows("other.t", "id < 6") == ["1", "3", "5"] and site.sql(DUMP) == before
        site.drover("rollback", "last", "--yes")
        assert len(site.rows("other.t")) == 9
    assert done["checks"][0]["rows"] == [["2"]]
    config = pathlib.Path(site.folder + ".json")
    config.write_text(json.dumps({"protect": ["other.t"]}))
    config.chmod(0o600)
    for sql in first, second + first:
        run(site, enter + sql, "--config", config, code=3)


@case(*ENGINES)
def checks_run_at_their_place_and_are_not_kept(site):
    create(site)
    site.sql("UPDATE u SET s = 'hidden-value';")
    sql = "SELECT count(*) AS n FROM t;\nDELETE FROM t WHERE id < 5;\nSELECT count(*) FROM t;\nSELECT * FROM u;"
    checks = result(run(site, sql, "--json", "--log-level", "debug"))["checks"]
    assert [c["line"] for c in checks] == [1, 3, 4] and checks[0]["columns"] == ["n"]
    assert [c["rows"][0] for c in checks] == [["30"], ["26"], ["1", "1", "hidden-value"]]
    assert checks[2]["has_more"] and checks[2]["columns"] == ["id", "n", "s"]
    assert b"hidden-value" not in stored(site)
    assert "hidden-value" not in site.drover("rollback", "1", "--yes") + run(site, sql, "--dry-run")
    assert "hidden-value" in run(site, sql)


@case("sqlite")
def only_readers_of_archives_see_checks(site):
    create(site)
    site.sql("UPDATE u SET s = 'hidden-value';")
    tokens = pathlib.Path(site.folder + ".tokens")
    tokens.write_text("operate:plain:plain-0123456789abcdef\noperate+rows:reader:reader-0123456789abcdef\n")
    tokens.chmod(0o600)
    with serving("--data", site.data, "--tokens", str(tokens), *for_any_store(tokens)) as daemon:
        for n, name in enumerate(("plain", "reader"), 1):
            token = pathlib.Path(site.folder + ".token")
            token.write_text(f"{name}-0123456789abcdef")
            token.chmod(0o600)
            said = run(site, f"DELETE FROM t WHERE id = {n}; SELECT s FROM u;", "--server", daemon.url,
                       "--token-file", token)
            assert ("hidden-value" in said) == (name == "reader"), said
    assert b"hidden-value" not in stored(site)


@case(*ENGINES)
def a_failing_check_stops_only_a_file_that_asks_for_it(site):
    create(site)
    failing = {"sqlite": "SELECT json(s) FROM u;", "postgres": "SELECT s::int FROM u;",
               "mariadb": "SELECT (SELECT id FROM u);"}[site.dialect]
    slow = {"sqlite": "", "postgres": "SET statement_timeout = 200; SELECT pg_sleep(20);",
            "mariadb": f"SET {'max_execution_time = 200' if site.kind == 'mysql' else 'max_statement_time = 0.2'};"
                       "SELECT sum(a.n * g.n) FROM t a, t b, t c, t d, t e, t f, t g;"}[site.dialect]
    sql = f"DELETE FROM t WHERE id = 1; {failing} {slow} DELETE FROM t WHERE id = 2;"
    checks = result(run(site, sql, "--json"))["checks"]
    assert all("error" in check for check in checks) and len(site.rows("t")) == 28
    if site.dialect != "mariadb":
        create(site)
        run(site, (".bail on\n" if site.kind == "sqlite" else "\\set ON_ERROR_STOP 1\n") + sql, code=9)
        assert len(site.rows("t")) == 29


@case("postgres", "mariadb")
def queries_use_up_no_numbers(site):
    create(site)
    is_postgres = site.kind == "postgres"
    draw = "nextval('numbers')" if is_postgres else "NEXTVAL(numbers)"
    body = f"LANGUAGE sql AS $$SELECT {draw}$$" if is_postgres else f"RETURN {draw}"
    if not is_postgres:
        site.admin("SET GLOBAL log_bin_trust_function_creators = 1;")
    site.sql(f"CREATE SEQUENCE numbers; CREATE FUNCTION draw() RETURNS bigint {body};")
    for value in draw, "draw()":
        for query in f"SELECT {value};", f"SELECT {value} AS n \\gset\n" if is_postgres else f"SET @n = {value};":
            run(site, query + "DELETE FROM t WHERE id = 1;", "--dry-run", code=4)
    assert site.sql(f"SELECT {draw};").strip() == "1"


@case("sqlite")
def files_open_as_editors_save_them(site):
    sql = "-- a note\nUPDATE t SET s = 'Zürich \t' WHERE id = 1;\n.print done\nDELETE FROM t WHERE id = 2"
    saved = [sql.replace("\n", end).encode(name) for end in ("\r\n", "\r") for name in ("utf-8-sig", "utf-16")]
    for data in (*saved, f"\ufeff{sql}".encode("utf-16-be"), sql.encode() + b";\x1a"):
        create(site)
        run(site, data)
        assert site.rows("t", "id < 3", "'<' || s || '>'") == ["<Zürich \t>"], data
    assert f"{site.folder}.sql, line 2" in run(site, sql.encode("latin-1"), code=4)
    assert "UTF-16" in run(site, sql.encode("utf-16-be"), code=4)


sys.exit(run_cases(open_site))
