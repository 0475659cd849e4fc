#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: newer newest
"""A statement means what it means to the database's own client.

The first cases compare every setting of the client's session with drover's, where a condition, an assignment and a
trigger are evaluated. Each difference must stand in docs/reference/session-settings.md. The others run a statement
in the client and in drover, and compare the rows."""
import contextlib
import pathlib
import re
import sqlite3
import subprocess
import sys

import paths  # noqa: F401
from harness import ALL, INNODB, INPUT, REFUSED, SERVERS, SUPPORT, case, run_cases, run_drover, same
from sql_site import open_site

MANUAL = SUPPORT.parents[1] / "docs/reference/session-settings.md"
HEADINGS = {"postgres": "PostgreSQL", "mariadb": "MariaDB and MySQL", "sqlite": "SQLite"}

# What differs between any two sessions, or cannot be read as a value.
UNSTEADY = re.compile(r"timestamp|pseudo_thread_id|rand_seed.|(last_)?insert_id|identity|in_transaction|statement_id"
                      r"|(warning|error)_count|last_gtid|original_commit_timestamp|gtid_\w+|data_version|\w+_count")
# These only spell the default as drover does.
USUAL = {"postgres": {"extra_float_digits": "3", "lc_monetary": "C"}, "mariadb": {"time_zone": "'+00:00'"}}
# The login's settings, so that one which drover only sets to its default differs too.
UNUSUAL = {
    "postgres": {"TimeZone": "Asia/Tokyo", "DateStyle": "German", "IntervalStyle": "iso_8601", "array_nulls": "off",
                 "extra_float_digits": "0", "bytea_output": "escape", "xmloption": "document", "lock_timeout": "1h",
                 "standard_conforming_strings": "off", "default_transaction_isolation": "serializable",
                 "statement_timeout": "1h", "idle_session_timeout": "1h", "idle_in_transaction_session_timeout": "9s"},
    "mariadb": {"time_zone": "'+09:00'", "sql_mode": "'STRICT_TRANS_TABLES,NO_ZERO_DATE'", "sql_auto_is_null": "1",
                "collation_connection": "utf8mb4_swedish_ci", "div_precision_increment": "7", "wait_timeout": "900",
                "lc_time_names": "de_DE", "group_concat_max_len": "5000", "default_week_format": "3"}}


def documented(db):
    """Maps each setting of the manual to the places where it may differ."""
    section = MANUAL.read_text().split(f"## {HEADINGS[db.dialect]}\n")[1].split("\n## ")[0]
    rows = [line.split("|") for line in section.splitlines() if line.startswith("| `")]
    return {name.lower(): row[2] for row in rows for name in re.findall(r"`(\w+)`", row[1])}


def assert_documented(db, place, names):
    places = documented(db)
    unknown = {name for name in map(str.lower, names)
               if not UNSTEADY.fullmatch(name) and not re.search(f"everywhere|{place}", places.get(name, ""))}
    assert not unknown, f"in {place}, these differ from the client without a reason in the manual: {sorted(unknown)}"


def accepting(db, *command):
    """Runs the command with whatever decisions it asks for."""
    asked = run_drover(db.data, *command, "--dry-run", code=None).stderr
    decisions = [word for name in set(re.findall(r"--accept (\S+)", asked)) for word in ("--accept", name.strip("'"))]
    return db.drover(*command, *decisions, "--yes")


def give_login(db, settings):
    if db.dialect == "postgres":
        db.admin("".join(f"ALTER ROLE drover SET {name} = '{value}';" for name, value in settings.items()))
    else:
        statement = "SET " + ", ".join(f"{name} = {value}" for name, value in settings.items())
        db.admin(f'SET GLOBAL init_connect = "{statement}";')


def all_settings(db):
    """A query for the name and value of every setting of the session."""
    if db.dialect == "postgres":
        return "SELECT name, current_setting(name) AS value FROM pg_settings WHERE context IN ('user', 'superuser')"
    schema = "performance_schema" if db.kind == "mysql" else "information_schema"
    return ("SELECT LOWER(variable_name) AS name, COALESCE(HEX(variable_value), '') AS value "
            f"FROM {schema}.session_variables")


def setting_of_row(db):
    if db.dialect == "postgres":
        return "current_setting(name)"
    return f"(SELECT s.value FROM ({all_settings(db)}) s WHERE CAST(s.name AS BINARY) = settings.name)"


def note_clients_settings(db):
    kind = "text" if db.dialect == "postgres" else "varbinary(3000)"
    db.sql(f"DROP TABLE IF EXISTS settings; CREATE TABLE settings (name {kind.replace('3000', '99')} PRIMARY KEY, "
           f"value {kind}, seen {kind}); INSERT INTO settings (name, value) {all_settings(db)};")
    assert db.number("SELECT count(*) FROM settings") > 100


def compare_in_condition(db):
    note_clients_settings(db)
    accepting(db, "sql", "purge", "--url", db.url, "--table", "settings", "--allow-scan", "--allow-all",
              "--where", f"value = {setting_of_row(db)}")
    assert_documented(db, "conditions", db.rows("settings", columns="name"))


def compare_in_assignment(db):
    note_clients_settings(db)
    accepting(db, "sql", "update", "--url", db.url, "--table", "settings", "--allow-scan", "--allow-all",
              "--where", "seen IS NULL", "--set", f"seen = {setting_of_row(db)}")
    assert_documented(db, "assignments", db.rows("settings", "seen IS NULL OR seen <> value", "name"))


def compare_in_trigger(db):
    """The client fires the trigger too, because one of MariaDB has settings of its own."""
    note_clients_settings(db)
    db.sql("DROP TABLE IF EXISTS t; DELETE FROM settings;")
    db.fill("t", "id int PRIMARY KEY", "n", rows=9)
    note = f"DELETE FROM settings; INSERT INTO settings (name, value) {all_settings(db)};"
    if db.dialect == "postgres":
        db.sql("CREATE OR REPLACE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS "
               f"$$BEGIN {note} RETURN OLD; END$$;"
               "CREATE TRIGGER noted AFTER DELETE ON t FOR EACH ROW EXECUTE FUNCTION note();")
    else:
        db.admin(f"DELIMITER $$\nCREATE TRIGGER noted AFTER DELETE ON t FOR EACH ROW BEGIN {note} END$$")
    db.sql("DELETE FROM t WHERE id = 1;")
    of_client = set(db.rows("settings"))
    db.sql("DELETE FROM settings;")
    db.purge("t", "id = 2", "--allow-triggers")
    assert_documented(db, "triggers", {row.split("\t")[0] for row in of_client - set(db.rows("settings"))})


@case(*SERVERS)
def every_difference_has_its_reason(db):
    for settings in USUAL[db.dialect], UNUSUAL[db.dialect]:
        give_login(db, settings)
        compare_in_condition(db)
        compare_in_assignment(db)
        compare_in_trigger(db)


@case(*SERVERS)
def every_setting_that_drover_makes_has_its_reason(db):
    """That includes those which happen to have the client's value."""
    db.fill("t", "id int PRIMARY KEY, v int", "n, n")
    if db.dialect == "postgres":
        db.admin("ALTER ROLE drover SET log_statement = 'all';")
    else:
        db.admin("SET GLOBAL log_output = 'TABLE'; TRUNCATE mysql.general_log; SET GLOBAL general_log = 1;")
    start = pathlib.Path(db.folder, "log").stat().st_size
    db.purge("t", "id < 300")
    db.drover("sql", "update", "--url", db.url, "--table", "t", "--where", "id < 400", "--set", "v = 0", "--yes")
    if db.dialect == "postgres":
        log = pathlib.Path(db.folder, "log").read_text()[start:]
        names = re.findall(r"(?:set_config\('|: SET (?:LOCAL )?)(\w+)", log)
    else:
        log = db.admin("SET GLOBAL general_log = 0; SELECT argument FROM mysql.general_log "
                       "WHERE argument LIKE 'SET %' AND user_host LIKE '%drover%';")
        names = re.findall(r"(?<![@\w])(\w+) = ", log)
    known = {row.split("\t")[0].lower() for row in db.sql(all_settings(db) + ";").splitlines()}
    made = set(map(str.lower, names)) & known
    assert len(made) > 10, made
    same(made - documented(db).keys(), set())


@case("sqlite")
def every_pragma_that_differs_has_its_reason(db):
    """The client is an application with the library's defaults."""
    db.fill("t", "id INTEGER PRIMARY KEY", "n", rows=9)
    with contextlib.closing(sqlite3.connect(db.folder, autocommit=True)) as application:
        noted = []
        for name, in application.execute("SELECT name FROM pragma_pragma_list").fetchall():
            with contextlib.suppress(sqlite3.OperationalError):
                shown = application.execute(f"SELECT * FROM pragma_{name}")
                if len(shown.description) == 1 and len(shown.fetchall()) == 1 and "check" not in name:
                    noted.append(f"INSERT INTO seen SELECT old.id, '{name}', * FROM pragma_{name};")
    assert len(noted) > 20
    db.sql("CREATE TABLE seen (id, name, value); "
           f"CREATE TRIGGER noted AFTER DELETE ON t BEGIN {''.join(noted)} END;")
    subprocess.run(["sqlite3", db.folder, "PRAGMA trusted_schema = ON; DELETE FROM t WHERE id = 1"], check=True)
    db.purge("t", "id = 2", "--allow-triggers")
    assert_documented(db, "triggers", db.rows("seen a", "id = 1 AND value IS NOT "
                                              "(SELECT value FROM seen WHERE id = 2 AND name = a.name)", "name"))


# ---- the same rows as in the client ----

def like_client(db, fill, statements, *options):
    """`fill` creates the table t. The statements must change it, and the rollback must undo that."""
    script = pathlib.Path(db.folder + "-runbook.sql")
    script.write_bytes(statements.encode())
    db.sql(f"DROP TABLE IF EXISTS t; {fill}")
    before = db.rows("t")
    subprocess.run(db.shell, input=script.read_bytes(), env=db.env, check=True, stdout=subprocess.DEVNULL)
    wanted = db.rows("t")
    assert wanted != before
    db.sql(f"DROP TABLE t; {fill}")
    accepting(db, "sql", "run", "--url", db.url, "--file", script, "--allow-scan", *options)
    same(db.rows("t"), wanted, statements)
    db.drover("rollback", "last", "--yes")
    same(db.rows("t"), before)


WORDS = ("CREATE TABLE t (id int PRIMARY KEY, word varbinary(20), n int); INSERT INTO t (id, word) VALUES "
         "(1, 'a'), (2, 'A'), (3, 'ä'), (4, 'a '), (5, '👍'), (6, '👎'), (7, 'ß'), (8, 'ss'), (9, 'x'), (10, 'y');")
BY_COLLATION = "CAST(word AS CHAR) IN ('a', 'ss')"


@case(*INNODB)
def texts_are_compared_in_the_clients_collation(db):
    like_client(db, WORDS, "DELETE FROM t WHERE CAST(word AS CHAR) IN ('a', '👎', 'ss');")
    like_client(db, WORDS, f"UPDATE t SET n = {BY_COLLATION} WHERE id < 9;")
    for collation in "utf8mb4_bin", "utf8mb4_general_ci":
        give_login(db, {"collation_connection": collation})
        like_client(db, WORDS, f"DELETE FROM t WHERE {BY_COLLATION};")
    give_login(db, {"collation_connection": "latin1_bin"})
    like_client(db, WORDS.split(", (3,")[0] + ";", f"DELETE FROM t WHERE {BY_COLLATION};")


@case(*INNODB)
def a_runbook_chooses_the_collation(db):
    for line in ("SET NAMES utf8mb4 COLLATE utf8mb4_bin", "SET NAMES 'utf8mb4' COLLATE 'utf8mb4_unicode_ci'",
                 "SET collation_connection = utf8mb4_bin", "SET NAMES utf8", "SET collation_connection = utf8mb3_bin"):
        like_client(db, WORDS, f"{line};\nUPDATE t SET n = 1 WHERE id IN (1, 2, 3, 4, 7, 8) AND {BY_COLLATION};\n"
                               f"SET NAMES utf8mb4;\nDELETE FROM t WHERE id IN (2, 7, 9) AND {BY_COLLATION};\n")


@case(*INNODB)
def a_login_with_a_narrow_character_set_loses_no_character(db):
    db.sql("CREATE TABLE t (id int PRIMARY KEY, word varchar(9)) CHARSET utf8mb4;"
           "INSERT INTO t VALUES (1, '👍ł'), (2, 'x');")
    db.admin("SET GLOBAL init_connect = 'SET NAMES latin1';")
    db.there_and_back("t", "id = 1", columns="id, HEX(word)")


DAYS = ("CREATE TABLE t (id int PRIMARY KEY, day varchar(20), short varchar(3)); INSERT INTO t (id, day) VALUES "
        "(1, '2019-02-28'), (2, '2019-02-30'), (3, '0000-00-00'), (4, '2019-00-01'), (5, '2030-01-01');")


@case(*INNODB)
def a_text_is_a_date_if_the_clients_mode_says_so(db):
    for mode in "", "NO_ZERO_DATE,NO_ZERO_IN_DATE", "ALLOW_INVALID_DATES":
        db.admin(f"SET GLOBAL sql_mode = '{mode}';")
        like_client(db, DAYS, "DELETE FROM t WHERE CAST(day AS DATE) < '2020-01-01';")
        like_client(db, DAYS, "DELETE FROM t WHERE id = 1 OR CAST(day AS DATE) IS NULL;")


@case("mariadb")
def a_function_rejects_zero_dates_if_the_clients_mode_says_so(db):
    db.admin("SET GLOBAL sql_mode = 'NO_ZERO_DATE';")
    like_client(db, "SET sql_mode = ''; CREATE TABLE t (id int PRIMARY KEY, at datetime);"
                    "INSERT INTO t VALUES (1, '0000-00-00'), (2, '2019-01-01'), (3, '2030-01-01');",
                "DELETE FROM t WHERE DATE(at) < '2020-01-01';")


ZERO_DAYS = ("SET sql_mode = ''; CREATE TABLE t (id int PRIMARY KEY, day date NOT NULL, at datetime); INSERT INTO t "
             "VALUES (1, '0000-00-00', '0000-00-00'), (2, '2019-01-01', NULL), (3, '2030-01-01', '2030-01-01');")


@case(*INNODB)
def a_zero_date_is_null_where_the_client_says_so(db):
    for where in "day IS NULL", "id = 3 OR (t.day IS NULL AND id > 0)", "ISNULL(day)", "at IS NULL":
        like_client(db, ZERO_DAYS, f"DELETE FROM t WHERE {where};")
    like_client(db, ZERO_DAYS, "UPDATE t SET day = '2000-01-01' WHERE day IS NULL;")
    like_client(db, ZERO_DAYS, "DELETE FROM t WHERE id = 2 OR (day IS NULL) = 1;")


@case("mysql")
def a_day_that_does_not_exist_is_rejected_as_in_the_client(db):
    db.sql(ZERO_DAYS)
    db.purge("t", "day < '2026-02-30'", code=INPUT)
    db.there_and_back("t", "day BETWEEN '2018-01-01' AND '2024-02-29'")
    db.purge("t", "day = '0000-00-00'")
    same(db.rows("t", columns="id"), ["2", "3"])


@case(*INNODB)
def a_runbook_does_not_change_what_a_hold_selects(db):
    db.sql(WORDS)
    db.drover("legal-hold", "add", "case", "--url", db.url, "--table", "t", "--where", BY_COLLATION, "--note", "x")
    held = db.rows("t", BY_COLLATION)
    db.drover("sql", "run", "--url", db.url, "SET NAMES utf8mb4 COLLATE utf8mb4_bin; DELETE FROM t WHERE id < 5;",
              "--yes", code=REFUSED)
    same(db.rows("t", BY_COLLATION), held)


@case(*INNODB)
def a_runbook_chooses_the_mode(db):
    like_client(db, DAYS, "SET sql_mode = '';\nUPDATE t SET short = day WHERE id < 3;\n")
    like_client(db, DAYS, "SET @old = @@sql_mode, sql_mode = 'NO_ZERO_DATE,NO_ZERO_IN_DATE';\n"
                          "DELETE FROM t WHERE CAST(day AS DATE) < '2020-01-01';\nSET sql_mode = @old;\n")
    db.admin("SET GLOBAL sql_mode = '';")
    before = db.rows("t")
    db.drover("sql", "run", "--url", db.url, "SET sql_mode = 'TRADITIONAL'; UPDATE t SET short = day WHERE id < 3;",
              "--yes", code=(REFUSED, INPUT))
    same(db.rows("t"), before)


@case(*ALL)
def line_ends_inside_strings_are_read_as_the_client_reads_them(db):
    like_client(db, "CREATE TABLE t (id int PRIMARY KEY, body varchar(20), n int);"
                    "INSERT INTO t (id, body) VALUES (1, 'a\nb'), (2, 'x'), (3, 'y');",
                "UPDATE t SET n = length('a\r\nb') WHERE id = 2;\r\nDELETE FROM t WHERE body = 'a\r\nb';\r\n")


@case("postgres")
def arrays_are_read_as_the_login_reads_them(db):
    give_login(db, {"array_nulls": "off"})
    fill = ("CREATE TABLE t (id int PRIMARY KEY, tags text[]);"
            "INSERT INTO t VALUES (1, ARRAY['a', 'NULL']), (2, ARRAY['a', NULL]), (3, ARRAY['b', NULL]), (4, NULL);")
    like_client(db, fill, "DELETE FROM t WHERE tags = '{a,NULL}' OR id = 3;")
    like_client(db, fill, "UPDATE t SET tags = tags || '{NULL}'::text[] WHERE id < 4;")


@case("sqlite")
def double_quotes_enclose_a_text_only_in_the_schema(db):
    with contextlib.closing(sqlite3.connect(db.folder)) as application:
        application.executescript('''
            CREATE TABLE "a`b""c" (id INTEGER PRIMARY KEY, "x`y" text); CREATE TABLE journal (what text);
            INSERT INTO "a`b""c" VALUES (1, 'old'), (2, 'new'), (3, 'new');
            CREATE VIEW old AS SELECT 1 AS id WHERE "a text" <> '';
            CREATE TRIGGER gone AFTER DELETE ON "a`b""c" BEGIN INSERT INTO journal VALUES ("deleted"); END;''')
    assert "misspelt" in db.purge('a`b"c', '''"misspelt" <> 'x' AND id = 2''', "--allow-triggers", code=None)
    same(db.rows("journal"), [])
    accepting(db, *db.job('a`b"c', '''id IN (SELECT id FROM old) AND "x`y" <> '"' ''')[:-1], "--allow-triggers")
    same(db.rows("journal"), ["deleted"])


# ---- time limits ----

@case(*SERVERS)
def no_limit_of_the_login_ends_the_work(db):
    """A pause inside the first batch is longer than any of them."""
    db.fill("t", "id int PRIMARY KEY", "n", rows=20)
    if db.dialect == "postgres":
        limits = db.sql("SELECT name FROM pg_settings WHERE context = 'user' AND "
                        "name ~ '^(statement|transaction|idle_.*)_timeout$';")
        give_login(db, dict.fromkeys(limits.split(), "1s"))
    else:
        limits = db.sql("SHOW SESSION VARIABLES WHERE variable_name REGEXP '^(wait|idle_.*)_timeout|^max_statement_t';")
        give_login(db, dict.fromkeys(limits.split()[::2], "1"))
    said = db.purge("t", "id < 9", fault="store.sql.erase.deleted=delay:1500")
    assert " in_ms=" not in said, said  # the log line of a retry
    same(db.number("SELECT count(*) FROM t"), 12)


sys.exit(run_cases(open_site))
