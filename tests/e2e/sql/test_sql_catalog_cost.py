#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: newer
"""What drover reads from PostgreSQL's catalog grows with the job, and no faster than the table's definition.

The server's auto_explain counts the rows that pass through each node of each plan, so no time is measured."""
import collections
import json
import pathlib
import re
import sys

import paths  # noqa: F401
from harness import case, run_cases
from sql_site import open_site

COUNTING = {"session_preload_libraries": "auto_explain", "auto_explain.log_min_duration": "0",
            "auto_explain.log_analyze": "on", "auto_explain.log_timing": "off", "auto_explain.log_format": "json"}
FEW_ROWS = 1500  # a query that handles fewer counts as if it had these


def rows_of(node):
    removed = sum(count for name, count in node.items() if name.startswith("Rows Removed"))
    own = (node.get("Actual Rows", 0) + removed) * node.get("Actual Loops", 0)
    return own + sum(map(rows_of, node.get("Plans", ())))


def work_of(db, *commands):
    """Maps the beginning of each query to the rows that each of its runs has handled during these commands."""
    log = pathlib.Path(db.folder, "log")
    db.admin("".join(f"ALTER ROLE drover SET {name} = '{value}';" for name, value in COUNTING.items()))
    start = log.stat().st_size
    for command in commands:
        db.drover(*command, "--yes")
    db.admin("ALTER ROLE drover RESET ALL;")
    work = collections.defaultdict(list)
    for text in re.findall(r" plan:\n(\t\{.*?\n\t\})", log.read_bytes()[start:].decode(), re.S):
        explained = json.loads(text)
        query = re.sub(r"^PREPARE \w+ AS |--.*", "", explained["Query Text"])
        if "pg_" in query:
            work[" ".join(query.split())[:300]].append(rows_of(explained["Plan"]))
    assert work, "the server has logged no plan"
    return work


def added(few, more):
    """The further runs of the queries that the steps repeat. Under load, any query may run once or twice more."""
    return {query: runs[len(few[query]):] for query, runs in more.items() if len(runs) > len(few[query]) + 2}


def assert_growth(small, large, times_max):
    rows = {query: (sum(small.get(query, ())), sum(runs)) for query, runs in large.items()}
    grown = {query: (few, many) for query, (few, many) in rows.items() if many > times_max * max(few, FEW_ROWS)}
    assert not grown, json.dumps(grown, indent=1)


def jobs_on(db, table):
    job = "--url", db.url, "--table", table, "--where", "id < 3"
    return (("sql", "update", *job, "--set", "v = 5"), ("sql", "purge", *job), ("rollback", "last"),
            ("sql", "purge", *job, "--with-children"), ("rollback", "last"))


@case("postgres")
def columns_cost_each_the_same(db):
    """The catalog has the statistics from before the migration."""
    work = []
    for count in 80, 800:
        columns = "".join(f", c{n} int NOT NULL DEFAULT {n}" for n in range(count))
        db.sql(f"DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, v int{columns});"
               "INSERT INTO t (id) VALUES (1), (2), (3);")
        work.append(work_of(db, *jobs_on(db, "t")))
    assert_growth(*work, times_max=12)
    # No plan shows this: before version 18, each such call compares all pairs of the table's columns.
    sent = pathlib.Path(db.folder, "log").read_text()
    costly = re.findall(r".{0,60}pg_get_expr\((?:\w+\.)?adbin, (?:\w+\.)?adrelid\)", sent)
    assert all("attgenerated" in call for call in costly), set(costly)


def purge(db, upto, *options):
    return "sql", "purge", "--url", db.url, "--table", "t", "--where", f"id < {upto}", *options


@case("postgres")
def other_tables_cost_a_plan_each_the_same_and_a_batch_nothing(db):
    db.fill("t", "id int PRIMARY KEY, v int", "n, n")
    whole, batches = [], []
    for numbers in range(100), range(100, 600):
        db.sql("".join(f"CREATE TABLE o{n} (id serial PRIMARY KEY, up int REFERENCES o{n}, v int DEFAULT 1);"
                       for n in numbers))
        db.admin("ANALYZE;")
        whole.append(work_of(db, *jobs_on(db, "t")))
        few, more = (work_of(db, purge(db, upto, "--batch-max", "10"), ("rollback", "last")) for upto in (20, 220))
        batches.append(added(few, more))
    assert_growth(*whole, times_max=6)
    assert_growth(*batches, times_max=2)


def work_of_more_partitions(db, count):
    """What ten more dropped partitions add, in a table that has `count`."""
    db.sql("DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);"
           + "".join(f"CREATE TABLE t{n} PARTITION OF t FOR VALUES FROM ({n}) TO ({n + 1});" for n in range(count))
           + f"INSERT INTO t SELECT generate_series(0, {count - 1});")
    db.admin("ANALYZE;")
    few, more = (work_of(db, purge(db, upto, "--drop-partitions")) for upto in (2, 14))
    assert db.number("SELECT count(*) FROM pg_inherits WHERE inhparent = 't'::regclass") == count - 14
    return added(few, more)


@case("postgres")
def a_dropped_partition_costs_the_same_among_many(db):
    assert_growth(work_of_more_partitions(db, 60), work_of_more_partitions(db, 500), times_max=2)


sys.exit(run_cases(open_site))
