#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a plan says of indexes, of its condition and of rows without a time is true.
test_sql_true_plans.py BUILD [NAME...]; see support/harness.py."""
import json
import pathlib
import re
import sys

import paths  # noqa: F401
from sql_site import open_site
from harness import ALL, INNODB, REFUSED, case, run_cases, run_drover

ROWS = 3000
UNDATED = "--accept", "undated-rows:actions.at"


def plan_of(site, *words):
    return json.loads(run_drover(site.data, *words, "--dry-run", "--json").stdout)


def purge_plan(site, table, *words):
    return plan_of(site, "sql", "purge", "--url", site.url, "--table", table, *words)


def messages(plan, code):
    return [warning["message"] for warning in plan["warnings"] if warning["code"] == code]


def write_policy(site, table, where):
    path = pathlib.Path(site.folder + "-policies.json")
    policy = {"store": site.url, "table": table, "where": where, "approve_above": 1000, "schedule": "15 3 * * *"}
    path.write_text(json.dumps({"policies": {"old": policy}}))
    return str(path)


# ---- indexes ----

def make_builds(site, rows):
    depth = f"SET cte_max_recursion_depth = {rows};" if site.kind == "mysql" else ""
    depth = f"SET max_recursive_iterations = {rows};" if site.kind == "mariadb" else depth
    site.sql(f"""{depth} CREATE TABLE builds (id int NOT NULL UNIQUE, part int, PRIMARY KEY (part, id));
                 INSERT INTO builds WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < {rows})
                 SELECT n, 100 FROM s;""")


def make_child(site, name, *indexes):
    site.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, other int, build int, part int);"
             f"INSERT INTO {name} SELECT id, id, id, part FROM builds;"
             + "".join(f"CREATE INDEX {name}_{n} ON {name} {index};" for n, index in enumerate(indexes))
             + f"ANALYZE {'TABLE' if site.kind in INNODB else ''} {name};")


def called_missing(site, links):
    relations = [{"table": table, "column": columns, "of": "builds",
                  "references": ["id" if column == "build" else column for column in columns]}
                 for table, columns in links.items()]
    path = pathlib.Path(site.folder + "-job.json")
    path.write_text(json.dumps({"kind": "sql.purge-family", "store": site.url, "table": "builds", "where": "id < 3",
                                "relations": relations, "allow_scan": True}))
    said = " ".join(messages(plan_of(site, "run", str(path)), "child_needs_index"))
    return {table for table in links if re.search(rf"\b{table}\b", said)}


def judge_children(site, rows):
    one, both = ["build"], ["part", "build"]
    served = {"half": (both, "(build)"), "two": (both, "(other, build)", "(build, other)")}
    unserved = {"bare": (one,), "unrelated": (one, "(other)"), "second": (one, "(other, build)")}
    if site.kind not in INNODB:
        served["filled"] = (one, "(build) WHERE build IS NOT NULL")
        unserved["narrow"] = (one, "(build) WHERE other > 5")
        unserved["aside"] = (one, "(other) WHERE build IS NOT NULL")
        # SQLite uses no such index for a list of tuples.
        (served if site.kind == "postgres" else unserved)["pair"] = (both, "(part, build) WHERE build IS NOT NULL")
    if rows == ROWS and site.kind != "sqlite":
        unserved["coarse"] = (both, "(part)")
    make_builds(site, rows)
    children = {**served, **unserved}
    for name, (_, *indexes) in children.items():
        make_child(site, name, *indexes)
    missing = called_missing(site, {name: child[0] for name, child in children.items()})
    assert missing == set(unserved), missing ^ set(unserved)


@case(*ALL)
def an_index_is_missing_only_if_the_server_cannot_use_one(site):
    judge_children(site, ROWS)


@case(*ALL)
def a_tiny_table_is_judged_like_a_large_one(site):
    judge_children(site, 4)


def make_partitioned(site, name, indexed, columns="build int NOT NULL REFERENCES builds (id)", rows="id FROM builds"):
    site.sql(f"""CREATE TABLE {name} (id int PRIMARY KEY, {columns}) PARTITION BY RANGE (id);
                 CREATE TABLE {name}_low PARTITION OF {name} FOR VALUES FROM (0) TO (100);
                 CREATE TABLE {name}_high PARTITION OF {name} DEFAULT;
                 INSERT INTO {name} SELECT id, {rows};"""
             + "".join(f"CREATE INDEX ON {name}_{part} ({columns.split()[0]});" for part in indexed)
             + f"ANALYZE {name};")


@case("postgres")
def an_index_on_every_partition_counts(site):
    make_builds(site, 200)
    make_partitioned(site, "everywhere", ("low", "high"))
    make_partitioned(site, "partly", ("low",))
    for words in (("--with-children",), ("--skip-referenced",)):
        said = messages(purge_plan(site, "builds", "--where", "id < 3", *words), "child_needs_index")
        assert len(said) == 1 and "partly" in said[0], said
    keys = pathlib.Path(site.folder + "-keys")
    keys.write_text("1\n2\n")
    purge_plan(site, "everywhere", "--keys-from", str(keys), "--keys-column", "build")
    purge_plan(site, "everywhere", "--keep-newest", "150", "--newest-by", "build")


@case("postgres")
def many_links_are_judged_in_few_statements(site):
    make_builds(site, 9)
    site.sql("".join(f"""CREATE TABLE child{n} (id int PRIMARY KEY, build int, part int,
                             FOREIGN KEY (part, build) REFERENCES builds (part, id));
                         CREATE INDEX ON child{n} ({"id, build" if n % 50 == 0 else "build"});""" for n in range(120)))
    site.admin("ALTER SYSTEM SET log_statement = 'all'; SELECT pg_reload_conf();")
    said = messages(purge_plan(site, "builds", "--where", "id < 3", "--with-children"), "child_needs_index")
    assert sorted(re.search(r"child(\d+)", message)[1] for message in said) == ["0", "100", "50"], said
    assert 0 < pathlib.Path(site.folder, "log").read_text().count("EXPLAIN (VERBOSE") <= 6


@case("postgres")
def a_time_that_is_indexed_on_every_partition_needs_no_other_index(site):
    for name, rows in (("small", 500), ("large", 100000)):
        make_partitioned(site, name, ("low", "high"), "at timestamp",
                         f"now() - (id % 100 = 0)::int * interval '99 days' FROM generate_series(1, {rows}) id")
        assert not messages(purge_plan(site, name, "--older-than", "30d", "--column", "at"), "needs_index")
    site.there_and_back("large", "at < now() - interval '30 days'", batch=300)
    assert site.plan("large", "at < now() - interval '30 days'")["strategy"] == "indexed"


@case("postgres")
def a_job_by_time_walks_the_key_beside_an_index_that_has_the_time_second(site):
    site.sql("""CREATE TABLE plain (id bigint, tenant int, expires timestamptz, note text, PRIMARY KEY (tenant, id));
                INSERT INTO plain SELECT n, n % 50, now() + CASE WHEN n % 100 = 0 THEN interval '-99 days'
                    ELSE interval '9 days' END + n * interval '1 s', repeat('x', 100) FROM generate_series(1, 200000) n;
                CREATE INDEX ON plain (tenant, expires); ANALYZE plain;""")
    site.drover("sql", "purge", "--url", site.url, "--table", "plain", "--older-than", "30d", "--column", "expires",
                "--yes")
    assert site.number("SELECT count(*) FROM plain") == 198000


# ---- conditions ----

@case("sqlite")
def a_condition_keeps_its_lines_and_cannot_pass_for_the_plan(site):
    site.fill("jobs", "id integer PRIMARY KEY, state text", "n, 'failed'", rows=90)
    where = "id < 50\r\n\tAND state <> '\x1b[2J\u009b\nundo: none'\n  AND id > 3\n"

    def check(said):
        lines = said.splitlines()
        first = next(n for n, line in enumerate(lines) if line.endswith("id < 50"))
        column = lines[first].index("id < 50")
        indent = len(lines[first + 2]) - len(lines[first + 2].lstrip())
        assert 0 < indent <= column, said
        assert [line[indent:] for line in lines[first + 1:first + 4]] == [
            "    AND state <> '?[2J?", "undo: none'", "  AND id > 3"], said
        assert not re.search("[\x00-\x09\x0b-\x1f\x7f-\x9f]", said), said

    table = ("--url", site.url, "--table", "jobs", "--where", where)
    check(site.drover("sql", "purge", *table, "--dry-run"))
    check(site.drover("sql", "purge", *table, "--dry-run", "--verbose"))
    check(site.drover("sql", "update", *table, "--set", "state = 'x'", "--dry-run"))
    check(site.drover("policy", "plan", "old", "--policies", write_policy(site, "jobs", where)))
    site.drover("sql", "purge", *table, "--yes")
    check(site.drover("status", "1"))
    site.drover("rollback", "1", "--yes")
    check(site.drover("legal-hold", "add", "audit", *table, "--note", "why"))
    check(site.drover("legal-hold", "list"))


# ---- rows without a time ----

# A type, its value for "no time", an old and a young value, and a cutoff between these.
DATED = ("'2001-01-01'", "'2035-01-01'", "'2020-01-01'")
NUMBERED = ("bigint", "0", "1000000000", "2000000000", "1500000000")
COLUMNS = {
    "sqlite": [NUMBERED, ("datetime", "''", *DATED), ("text", "'0000-00-00 00:00:00'", *DATED)],
    "postgres": [NUMBERED, ("text", "''", *DATED), ("timestamptz", "'epoch'", *DATED), ("date", "'-infinity'", *DATED),
                 ("timestamp", "'0001-01-01'", *DATED)],
    "mariadb": [NUMBERED, ("varchar(20)", "''", *DATED), ("datetime", "'0000-00-00'", *DATED),
                ("timestamp NULL", "'0000-00-00'", *DATED)],
}


def make_actions(site, kind, none, old, young):
    """Of 30 rows, 7 have no time and 10 are old."""
    rows = ", ".join(f"({n}, {none if n <= 7 else old if n <= 17 else young}, {n - 1}, 'x')" for n in range(1, 31))
    site.sql(("SET sql_mode = '';" if site.kind in INNODB else "")
             + f"""DROP TABLE IF EXISTS logs; DROP TABLE IF EXISTS actions;
                   CREATE TABLE actions (id int PRIMARY KEY, at {kind}, tries bigint, note varchar(9));
                   INSERT INTO actions VALUES {rows};""")


def warned_rows(plan):
    return [int(re.search(r" in (\d+) ", message)[1]) for message in messages(plan, "placeholder_times")]


def undated(site, where, *words):
    return warned_rows(purge_plan(site, "actions", "--where", where, "--allow-scan", *UNDATED, *words))


@case(*ALL)
def a_condition_that_takes_rows_without_a_time_is_warned_of(site):
    for kind, none, old, young, cutoff in COLUMNS[site.dialect]:
        make_actions(site, kind, none, old, young)
        assert undated(site, f"at < {cutoff}") == [7], kind
        assert undated(site, f"at < {cutoff} AND at >= {old}") == [], kind
        by_age = ("sql", "purge", "--url", site.url, "--table", "actions", "--older-than", "30d", "--column", "at")
        site.drover(*by_age, "--yes")
        assert site.number("SELECT count(*) FROM actions WHERE id <= 17") == 7, kind


@case(*ALL)
def only_a_test_of_the_age_is_warned_of(site):
    make_actions(site, *NUMBERED[:4])
    for where, expected in (("id > 2 AND 1500000000 >= at", [5]), ("NOT (at > 1500000000)", [7]),
                            ("at BETWEEN 0 AND 1500000000", [7]), ("1800000000 - at > 86400", [7]),
                            ("id IN (SELECT id FROM actions a WHERE a.at < 1500000000 AND id < 4)", [3]),
                            ("EXISTS (SELECT 1 FROM actions a WHERE a.id = actions.id AND a.at < 1500000000)", [7]),
                            ("EXISTS (SELECT 1 FROM actions a WHERE a.id = actions.id + 1 AND a.at < 1500000000)", []),
                            ("id IN (SELECT a.id FROM (SELECT 2 AS id) b JOIN actions a ON a.id = b.id"
                             " WHERE a.at < 1500000000)", [1]),
                            ("tries < 3", []), ("id < 9 AND tries < 1500000000", []), ("at = 0", []),
                            ("at = 0 OR at < 1500000000", []), ("at > 1500000000 OR id < 3", [])):
        assert undated(site, where, "--accept", "unchecked-rows:actions") == expected, where


@case(*ALL)
def every_kind_of_job_asks_about_rows_without_a_time(site):
    make_actions(site, *NUMBERED[:4])
    now = {"sqlite": "unixepoch()", "postgres": "extract(epoch FROM now())", "mariadb": "UNIX_TIMESTAMP()"}
    where = f"at < {now[site.dialect]} - 86400"
    table = ("--url", site.url, "--table", "actions", "--where", where)
    for words in (("update", *table, "--set", "note = 'y'"), ("mask", *table, "--mask", "note=null"),
                  ("run", "--url", site.url, f"DELETE FROM actions WHERE {where}")):
        site.drover("sql", *words, "--yes", code=REFUSED)
        assert warned_rows(plan_of(site, "sql", *words, *UNDATED)) == [7], words
    assert UNDATED[1] in site.drover("policy", "plan", "--policies", write_policy(site, "actions", where), "--json",
                                     code=REFUSED)
    site.sql("CREATE TABLE logs (id int PRIMARY KEY, action int, FOREIGN KEY (action) REFERENCES actions (id));")
    assert undated(site, where, "--with-children") == [7]


@case(*ALL)
def a_mix_of_days_and_moments_in_digits_is_named(site):
    for kind, quote in (("bigint", ""), ("varchar(14)", "'")):
        for first, expected in (("20010101", 1), ("20010101000000", 0)):
            make_actions(site, kind, *(quote + value + quote for value in (first, "20010101120000", "20350101120000")))
            plan = purge_plan(site, "actions", "--older-than", "30d", "--column", "at")
            assert len(messages(plan, "items_stay")) == expected, (kind, first)


sys.exit(run_cases(open_site))
