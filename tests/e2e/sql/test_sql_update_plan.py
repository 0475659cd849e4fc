#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan=^sqlite plain='^(?!sqlite)' long
"""The plan of drover sql update: the forms of "set", what is refused, who sees rows, and policies.
The judge of an accepted update is the plain UPDATE on a twin table."""
import json
import pathlib
import re
import sys

import paths  # noqa: F401
from harness import ALL, INPUT, REFUSED, ask_json, case, run_cases, run_drover, serving
from sql_site import open_site

USUAL = ("sqlite", "mariadb", "postgres")


def fill(site, *tables):
    for table in tables:
        site.fill(table, "id int PRIMARY KEY, grp int, a int, b int DEFAULT 7, note varchar(40)",
                  "n, n % 3, n * 1001, n, NULL", 12)


def update(site, assignments, *options, where="id > 1", table="t", code=0):
    done = run_drover(site.data, "sql", "update", "--url", site.url, "--table", table, "--set", assignments,
                      *(("--where", where) if where else ()), "--batch-max", "4", "--yes", "--json", *options,
                      code=code)
    return done.stdout + done.stderr if code else json.loads(done.stdout)


def equals_plain_update(site, assignments, where="id > 1"):
    before = site.rows("t")
    update(site, assignments, where=where)
    site.sql(re.sub(r"\bt\b", "twin", f"UPDATE t SET {assignments}\nWHERE {where};"))
    assert before != site.rows("t") == site.rows("twin"), assignments


@case(*USUAL, long=ALL)
def assignments_equal_the_plain_update(site):
    fill(site, "t", "twin", "other")
    equals_plain_update(site, "note = 'a, b = from', A = b, b = a -- c, d", "note IS NULL")
    equals_plain_update(site, "a = (SELECT max(o.a) FROM other o WHERE o.grp = t.grp)")
    if site.kind != "mysql":
        equals_plain_update(site, "a = a + (SELECT count(*) FROM t p WHERE p.grp = t.grp)")
    if site.dialect == "mariadb":
        equals_plain_update(site, 't.`a` = 5, note = "b", b = DEFAULT')
    else:
        equals_plain_update(site, "(a, b) = (b, a), note = 'today'")
        equals_plain_update(site, "(a, b) = (SELECT o.b, o.a FROM other o WHERE o.id = t.id)")
    update(site, "b = -1", "--accept", "unchecked-rows:t",
           where="NOT EXISTS (SELECT 1 FROM t p WHERE p.grp = t.grp AND p.b = -1) AND id > 1")
    assert len(site.rows("t", "b = -1")) == 11


@case("postgres")
def elements_and_fields_are_assigned(site):
    site.sql("CREATE TYPE pair AS (x int, y int);")
    for table in ("t", "twin"):
        site.fill(table, "id int PRIMARY KEY, l int[], m int[], p pair, f bool, g bool",
                  "n, ARRAY[n], NULL, NULL, NULL, NULL", 6)
    equals_plain_update(site, "l[1] = 0, l[2] = id, m = ARRAY[1, 2], p.x = 3, f = id IS DISTINCT FROM 2")
    equals_plain_update(site, """(f, g) = ROW(DEFAULT, '{"a": 1}'::jsonb ? 'a')""")


@case(*USUAL, long=ALL)
def the_clock_is_read_once(site):
    kind, now = {"sqlite": ("text", "(strftime('%Y-%m-%d %H:%M:%f', 'now'))"), "postgres": ("timestamptz", "now()"),
                 "mariadb": ("datetime(6)", "now(6)")}[site.dialect]
    site.fill("t", f"id int PRIMARY KEY, a {kind}, b {kind} DEFAULT {now}", "n, NULL, NULL", 12)
    update(site, f"a = {now}, b = DEFAULT", "--allow-all", where=None)
    assert len(site.rows("t", "a = b")) == 12 and len(set(site.rows("t", columns="a"))) == 1


@case(*USUAL, long=ALL)
def a_soft_delete_needs_no_consent(site):
    site.fill("t", "id int PRIMARY KEY, seen date, deleted_at timestamp NULL", "n, current_date, NULL", 100)
    site.sql("UPDATE t SET seen = '2020-01-01' WHERE id < 6;")
    update(site, "deleted_at = now()", "--older-than", "2y", "--column", "seen", where="deleted_at IS NULL")
    assert site.rows("t", "deleted_at > '2024-01-01'") == site.rows("t", "id < 6")


def check_computed_once(site, value, *options):
    expected = site.rows("t", "id > 1", f"id, {value}")
    update(site, f"a = {value}", *options)
    assert site.rows("t", "id > 1", "id, a") == expected, value
    site.sql("UPDATE t SET a = id * 1001;")


@case(*USUAL, long=ALL)
def values_that_depend_on_batches_are_computed_once(site):
    fill(site, "t", "other")
    site.sql("CREATE VIEW v AS SELECT id, a AS c FROM t;")
    kept = ["(SELECT max(a) FROM t)", "(SELECT max(c) FROM v)", "(SELECT max(x.a) FROM (SELECT * FROM t) x)"]
    accepted, write = "abs(random() % 5)", "UPDATE other SET b = b + 1"
    trigger = f"BEGIN {write}; END"
    if site.dialect != "sqlite":
        traits = "READS SQL DATA" if site.dialect == "mariadb" else "LANGUAGE sql STABLE"
        if site.dialect == "mariadb":
            site.admin("SET GLOBAL log_bin_trust_function_creators = 1;")
            update(site, "a = @n", code=REFUSED)
            accepted, trigger = "rand() + length(uuid()) + lookup()", write
        else:
            site.sql(f"CREATE SEQUENCE s; CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS"
                     f" 'BEGIN {write}; RETURN NEW; END';")
            accepted, trigger = "random() + nextval('s') + lookup()", "EXECUTE FUNCTION f()"
        for name, body in ("top", "max(c) FROM v"), ("outer_top", "top()"), ("lookup", "max(a) FROM other"):
            site.sql(f"CREATE FUNCTION {name}() RETURNS int {traits} RETURN (SELECT {body});")
        kept.append("outer_top()")
    if site.dialect != "mariadb":
        kept.append("a + (SELECT sum(j.a) FROM (t JOIN (SELECT 1 AS n) c ON c.n = t.grp) j)")
    if site.dialect == "sqlite":
        kept += [f"(SELECT sum(x.a) FROM {source})" for source in
                 ("(t) x", "((t)) AS x", "'t' x", "main.'t' x", "other, 'T' x", "t 'x'", "other, (t) x")]
        kept.append("(SELECT max(c) FROM 'v')")
        accepted += " + (SELECT count(*) FROM other WHERE note IN ('t', 'u') AND note IS DISTINCT FROM 't')"
    for value in kept:
        check_computed_once(site, f"a + {value}")
    update(site, f"a = {accepted}", "--dry-run")
    site.sql(f"CREATE TRIGGER counts AFTER UPDATE ON t FOR EACH ROW {trigger};")
    check_computed_once(site, "(SELECT max(b) FROM other)", "--allow-triggers")
    assert "missing" in update(site, "a = missing", "--allow-triggers", where="id < 0", code=INPUT)


@case("mariadb", "postgres", long=ALL)
def a_table_with_triggers_has_examples(site):
    fill(site, "t")
    if site.dialect == "postgres":
        site.sql("CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'; CREATE SEQUENCE s;")
    if site.dialect == "mariadb":
        site.admin("SET GLOBAL log_bin_trust_function_creators = 1;")
    options = ["--allow-triggers"] + ["--where-timezone=+02:00"] * (site.dialect != "sqlite")
    body = {"postgres": "EXECUTE FUNCTION f()", "mariadb": "SET NEW.grp = 1", "sqlite": "BEGIN SELECT 1; END"}
    site.sql(f"CREATE TRIGGER stamps BEFORE UPDATE ON t FOR EACH ROW {body[site.dialect]};")
    after = {"a": 4004, "note": "?", "b": 4004 if site.dialect == "mariadb" else 2002}
    for where in "id = 2", "id = (SELECT min(id) + 1 FROM t)":
        row, = update(site, "a = a * 2, b = a, note = '?'", *options, "--dry-run", where=where)["examples"]
        assert (json.loads(row["key"]), row["before"]["a"], row["after"]) == ({"id": 2}, 2002, after), row
    if site.dialect == "postgres":
        update(site, "a = nextval('s')", *options, where="id = 2")
        assert site.rows("t", "id = 2", "a") == ["1"]


@case(*USUAL, long=ALL)
def values_that_build_up_need_a_decision_unless_the_rows_leave(site):
    fill(site, "t")
    for where, assignments, is_refused in (("grp > 0", "a = a * 100, grp = 2", True),
                                           ("grp > 0", "a = abs(a), grp = b", True),
                                           ("id > 1 AND grp > 0", "a = a * 100, grp = 0", False),
                                           ("grp > 0 OR id = 3", "a = a * 100, grp = 0", True),
                                           ("note IS NULL", "a = a * 100, note = 'done'", False),
                                           ("a > 2000", "a = b, b = a", True)):
        plan = update(site, assignments, "--dry-run", "--run-time", "1h", where=where, code=REFUSED * is_refused)
        assert ("repeated-changes:t" in json.dumps(plan)) == is_refused, (where, assignments)


@case("sqlite")
def a_fix_of_the_tested_column_may_take_all_rows(site):
    fill(site, "t", "twin")
    equals_plain_update(site, "a = -abs(a)", "a <> -abs(a)")


@case("sqlite")
def the_help_fits_an_update(site):
    assert not re.findall("--irreversible|--allow-no-key|purged|deleted ", site.drover("help", "sql", "update"))
    assert len(set(re.findall("--irreversible|--allow-no-key", site.drover("help", "sql", "mask")))) == 2


@case("postgres")
def partitions_count_as_their_table(site):
    for name in ("t", "other"):
        site.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, a int) PARTITION BY RANGE (id);"
                 f"CREATE TABLE {name}_1 PARTITION OF {name} DEFAULT;")
    site.sql("INSERT INTO t SELECT n, n FROM generate_series(1, 12) n;")
    check_computed_once(site, "a + (SELECT max(a) FROM t_1)")
    update(site, "a = (SELECT max(a) FROM other)")


@case("postgres", long=("mariadb", "mysql"))
def a_reader_can_only_plan(site):
    fill(site, "t")
    site.admin("CREATE USER reader; GRANT SELECT ON t TO reader;")
    words = ("sql", "update", "--url", re.sub("//[^@]*@", "//reader:pw@", site.url), "--table", "t",
             "--where", "id > 1", "--set", "note = 'now'", "--json")
    site.admin(f"ALTER USER reader {'PASSWORD' if site.dialect == 'postgres' else 'IDENTIFIED BY'} 'pw';")
    said = site.drover(*words, "--dry-run")
    assert "not_checked" in said and re.search(r'"note": ?"now"', said), said
    assert "UPDATE" in site.drover(*words, "--yes", code=REFUSED)


@case("sqlite", long=ALL)
def mistakes_change_nothing(site):
    fill(site, "t")
    site.sql("CREATE TABLE bare (id int, a int); CREATE VIEW v AS SELECT * FROM t;"
             "CREATE TABLE p (id int PRIMARY KEY, a int UNIQUE, g int GENERATED ALWAYS AS (a + 1) STORED);"
             "CREATE TABLE c (a int, FOREIGN KEY (a) REFERENCES p (a));")
    before = site.rows("t")
    for text in ("a", "a =", "= 1", "a[ = 1", "a = 1 WHERE id = 1", "a = 1. FROM bare", "a = 1limit 1",
                 "a = 1) , b = (2", "a = 1 RETURNING a", "a = 1; DELETE FROM t", "missing = 1"):
        update(site, text, code=INPUT)
    for table, column in ("t", "id"), ("bare", "a"), ("v", "a"), ("p", "a"), ("p", "g"):
        update(site, f"{column} = 1", table=table, code=REFUSED)
    update(site, "a = 1", "--irreversible", code=REFUSED)
    update(site, "a = 1", "--max-items", "3", code=REFUSED)
    for where in (None, "id > 0"):
        assert "--allow-all" in update(site, "a = 1", where=where, code=REFUSED)
    assert site.rows("t") == before


@case("sqlite")
def examples_need_the_role_and_are_not_stored(site):
    fill(site, "t")
    job = {"kind": "sql.update", "store": site.url, "table": "t", "where": "id = 9",
           "set": {"a": "a * 1000", "b": None, "grp": 1.1, "note": "now()"}}
    path = pathlib.Path(site.folder + "-job.json")
    path.write_text(json.dumps(job))
    said = site.drover("plan", path, "--save")
    assert "9009000" in said and "= 1.1\n" in said
    for rows in ((), ("--allow-rows",)):
        with serving("--data", site.data, *rows) as daemon:
            assert ("9009000" in json.dumps(ask_json(daemon.port, "/plans", {"job": job}))) == bool(rows)
            assert ("9009000" in site.drover("plan", path, "--server", daemon.url)) == bool(rows)
    assert not any(b"9009000" in one.read_bytes() for one in pathlib.Path(site.data).rglob("*") if one.is_file())


@case("sqlite")
def a_policy_warns_and_needs_approval(site):
    fill(site, "t")
    path = pathlib.Path(site.folder + "-policies.yaml")

    def run(where, value, code=0, accept="[]"):
        path.write_text(f"policies:\n  p:\n    schedule: '0 3 * * *'\n    store: {site.url}\n    table: t\n"
                        f"    where: {where}\n    set:\n      b: {value}\n    accept: {accept}\n")
        plan = site.drover("policy", "plan", "p", "--policies", path, "--json")
        site.drover("policy", "run", "p", "--policies", path, "--yes", code=code)
        return plan

    value = ">\n        0 -- joined lines\n        - 1"
    assert "selects_more" not in run("b > 9", value)
    site.sql("UPDATE t SET b = 10 WHERE id = 1;")
    run("b >= 10", value)
    assert len(site.rows("t", "b = -1")) == 4
    site.sql("UPDATE t SET b = 10 WHERE id = 1;")
    assert "selects_more" in run("b > 9", "b * 2", code=REFUSED, accept='["repeated-changes:t"]')
    assert site.rows("t", "id = 1", "b") == ["10"]


@case("sqlite", long=ALL)
def a_mask_says_that_null_stays(site):
    fill(site, "t")
    site.sql("UPDATE t SET note = 'x' WHERE id < 4;")
    keys = pathlib.Path(site.folder + "-keys")
    keys.write_text("1\n5\n")
    for *selection, stays in (("--where", "id < 4", False), ("--where", "id < 6", True), ("--where", "id > 6", True),
                              ("--keys-from", keys, True)):
        said = site.drover("sql", "mask", "--url", site.url, "--table", "t", *selection, "--mask", "note=text:y",
                           "--yes")
        assert ("sql update" in said) == stays, said
    for is_first in True, False:
        site.sql("UPDATE t SET note = 'x' WHERE id = 1;")
        said = site.drover("sql", "mask", "--url", site.url, "--table", "t", "--where", "id < 9", "--mask",
                           "note=text:z", "--yes", "--verbose")
        assert ("sql update" in said) == is_first, said


sys.exit(run_cases(open_site))
