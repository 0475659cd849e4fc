#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""A job takes every row only with consent, by time alone, or from a queue; and says so if that is unusual:
test_sql_whole_table.py BUILD [--long] [SERVER...] [CASE...]"""
import contextlib
import json
import pathlib
import sqlite3
import sys

import paths  # noqa: F401
from harness import REFUSED, ask_json, case, run_cases, run_drover, same, serving, start_over, until
from sql_site import open_site

SERVERS = "postgres", "mariadb"
CLOSED = "state = 'closed'"


def fill(site, closed, others=0):
    """Replaces the rows of t. The closed ones are also old."""
    site.sql("DROP TABLE IF EXISTS items; DROP TABLE IF EXISTS t;")
    site.fill("t", "id int PRIMARY KEY, state varchar(9), placed date, note varchar(9)",
              f"n, CASE WHEN n <= {closed} THEN 'closed' ELSE 'open' END,"
              f" CASE WHEN n <= {closed} THEN CURRENT_DATE END, 'x'", closed + others)
    site.sql(f"UPDATE t SET placed = '2001-01-01' WHERE {CLOSED}; CREATE TABLE items (id int PRIMARY KEY,"
             " FOREIGN KEY (id) REFERENCES t (id));")


def purge(site, where=CLOSED):
    return "sql", "purge", "--url", site.url, "--table", "t", "--where", where, "--allow-scan"


def night(site, job, closed, others=0, code=0):
    fill(site, closed, others)
    before = site.rows("t")
    run = run_drover(site.data, *job, "--yes", "--quiet", "--json", code=code)
    same(site.rows("t") == before, code == REFUSED or closed == 0, run)
    return run


def says_emptied(run):
    names = json.loads(run.stdout)["emptied"]
    assert all(name in run.stderr for name in names), run
    return names != []


@case("sqlite", long=SERVERS)
def no_kind_of_job_suddenly_takes_every_row(site):
    table = "--url", site.url, "--table", "t", "--where", CLOSED, "--allow-scan"
    run = "sql", "run", "--url", site.url, "--allow-scan"
    for *job, empties in ((*purge(site), True), (*purge(site), "--with-children", True),
                          (*purge(site), "--older-than", "30d", "--column", "placed", True),
                          ("sql", "mask", *table, "--mask", "note=null", False),
                          ("sql", "update", *table, "--set", "state = 'gone'", False),
                          (*run, f"DELETE FROM t WHERE {CLOSED}", True),
                          (*run, f"DELETE FROM items WHERE id = 0; DELETE FROM t WHERE {CLOSED}", True),
                          (*run, f"DELETE FROM items WHERE id = 0; UPDATE t SET state = '' WHERE {CLOSED}", False)):
        assert not says_emptied(night(site, job, 2, 8))
        refused = night(site, job, 10, code=REFUSED)
        assert "--allow-all" in refused.stderr, refused
        allowed = night(site, (*job, "--allow-all"), 10)
        assert "warning" in allowed.stderr and says_emptied(allowed) == empties, allowed
        night(site, job, 1, code=REFUSED)  # one allowed night does not make a queue


@case("sqlite", long=("postgres",))  # MariaDB limits the recursion of fill() to 1,000 rows
def a_queue_is_emptied_every_night_in_silence(site):
    for job in purge(site), (*purge(site), "--with-children"):
        night(site, job, 300, code=REFUSED)
        assert says_emptied(night(site, (*job, "--allow-all"), 300))
        for closed, others in (0, 0), (1, 0), (1, 5), (1500, 0):
            run = night(site, job, closed, others)
            same((says_emptied(run), run.stderr), (False, ""))
        night(site, job, 16000, code=REFUSED)


@case("sqlite")
def one_run_makes_no_large_queue(site):
    for first, others, options in (3000, 2000, ()), (2000, 0, ("--allow-all",)):
        start_over(site)
        night(site, (*purge(site), *options), first, others)
        night(site, purge(site), 2000, code=REFUSED)
        night(site, (*purge(site), *options), first, others)
        same(says_emptied(night(site, purge(site), 2000)), others > 0)


@case("sqlite")
def runs_of_earlier_releases_count(site):
    for options in (), ("--with-children",):
        for others, code in (1, 0), (20, REFUSED):
            start_over(site)
            night(site, (*purge(site), *options), 9, others)
            with contextlib.closing(sqlite3.connect(pathlib.Path(site.data, "queue.db"))) as queue, queue:
                queue.execute("UPDATE texts SET summary_json = json_remove(summary_json, '$.shares')")
            night(site, (*purge(site), *options), others + 7, code=code)


@case("sqlite")
def a_dry_run_or_an_undone_run_makes_no_queue(site):
    fill(site, 9, 1)
    site.drover(*purge(site), "--dry-run")
    night(site, purge(site), 10, code=REFUSED)
    night(site, (*purge(site), "--allow-all"), 10)
    site.drover("rollback", "1", "--yes")
    same(json.loads(run_drover(site.data, "status", "1", "--json").stdout)["emptied"], [])
    night(site, purge(site), 10, code=REFUSED)


@case("sqlite", long=SERVERS)
def only_a_selection_by_time_alone_takes_every_row(site):
    old = {"sqlite": "placed < date('now', '-1 year')"}.get(site.dialect, "placed < now() - INTERVAL '1' YEAR")
    for where, code in (old, 0), (f"{old} OR {CLOSED}", REFUSED), (f"{old} AND {CLOSED}", REFUSED):
        night(site, purge(site, where), 3, 20)
        run = night(site, purge(site, where), 900, code=code)
        assert code == REFUSED or says_emptied(run)
    assert json.loads(run_drover(site.data, "report", "2", "--json").stdout)["emptied"]


@case("sqlite")
def a_first_backfill_takes_every_row_and_says_so(site):
    job = "sql", "update", "--url", site.url, "--table", "t", "--where", CLOSED, "--set", "state = 'done'"
    assert "warning" in night(site, job, 10).stderr


@case("sqlite")
def a_statement_that_an_earlier_one_makes_take_every_row_says_so(site):
    sql = f"UPDATE t SET state = 'closed' WHERE id > 2; DELETE FROM t WHERE {CLOSED}"
    assert says_emptied(night(site, ("sql", "run", "--url", site.url, "--allow-scan", sql), 2, 8))


@case("sqlite")
def a_policy_is_guarded_and_hides_no_emptied_table(site):
    common = {"store": site.url, "table": "t", "approve_above": 1000, "schedule": "@yearly"}
    pathlib.Path(site.data).mkdir(exist_ok=True)
    pathlib.Path(site.data, "policies.json").write_text(json.dumps({"policies": {
        "state": {**common, "where": CLOSED}, "age": {**common, "older_than": {"column": "placed", "age": "30d"}}}}))
    for name, code in ("state", REFUSED), ("age", 0):
        night(site, ("policy", "run", name), 2, 8)
        run = night(site, ("policy", "run", name), 10, code=code)
    assert "main.t" in run.stderr and "main.t" in json.loads(run.stdout)["runs"][0]["reason"], run


@case("sqlite")
def a_notification_names_an_emptied_table(site):
    heard, config = pathlib.Path(f"{site.folder}-heard"), pathlib.Path(f"{site.folder}-config.json")
    config.write_text(json.dumps({"notify": {"command": f"tee {heard}"}}))
    for others, emptied in (8, []), (0, ["main.t"]):
        night(site, (*purge(site), "--allow-all", "--config", config), 2, others)
        notification = json.loads(heard.read_text())
        same((notification["operation"]["emptied"], "empty" in notification["text"]), (emptied, bool(emptied)))


@case("sqlite")
def the_daemon_guards_and_answers_alike(site):
    job = {"kind": "sql.purge", "store": site.url, "table": "t", "where": CLOSED, "allow_scan": True}
    with serving("--data", site.data) as daemon:
        port = daemon.port
        night(site, purge(site), 2, 8)
        night(site, purge(site), 10, code=REFUSED)
        op = ask_json(port, "/operations", {**job, "whole_collection": True})
        assert "takes_all" in [warning["code"] for warning in op["plan_warnings"] if not warning["hint"]], op
        until(lambda: ask_json(port, f"/operations/{op['id']}")["emptied"] == ["main.t"])
        same([each["emptied"] for each in ask_json(port, "/operations")["operations"]], [["main.t"], []])


sys.exit(run_cases(open_site))
