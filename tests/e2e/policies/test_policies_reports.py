#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: asan long
"""What policies report and alert on: turns, run times, rows that are kept, outages and drafts."""
import contextlib
import json
import os
import subprocess
import sys
from unittest import mock

import paths  # noqa: F401
from test_policies import BOTH, PolicySite, remote
from redis_site import Site as RedisSite
from harness import (BLOCKED, DROVER, EARLY, INPUT, KILLED, POOLS, REFUSED, SERVERS, UNHEALTHY, case, cases, run_cases,
                     running, until)

cases.clear()  # those of test_policies.py
BY_AGE = {"where": None, "older_than": {"column": "at", "age": "30d", "timezone": "UTC"}}
BACKLOG = {"table": "other", "where": "id < 9000", "tuning": {"rate": 4}, "approve_above": 10000}  # over half an hour


def command(site, *words):
    return running(DROVER, "--data", site.data, "policy", "run", *words)


def backlog(site):
    return site.number("SELECT count(*) FROM other")


def prepare(site):
    site.fill("other", "id INTEGER PRIMARY KEY", "n", 9000)
    if site.kind == "sqlite":
        site.sql("PRAGMA journal_mode = WAL;")


def keep_state_in_folder(site):
    (site.data / "drover.json").write_text(json.dumps({"stores": {"shop": site.url}}))


def running_steps(site):
    query = "SELECT count(*) FROM {}steps_view WHERE status = 'leased'"
    if site.kind == "postgres":
        return site.number(query.format(site.schema + "."))
    shell = "sqlite3", "-cmd", ".timeout 120000", site.data / "queue.db"
    return int(subprocess.check_output([*shell, query.format("")]))


def expect_turn(site, start_backlog, run_small):
    prepare(site)
    site.write(a=BACKLOG, p={"schedule": "0 12 * * *"})
    site.listed()
    site.policy("pause", "p")
    site.at("2031-01-02T03:16")
    with start_backlog():
        until(lambda: backlog(site) < 9000)
        site.policy("resume", "p")
        run_small()
        until(lambda: site.runs("p") and site.runs("p")[0]["succeeded"])
        left = backlog(site)
        until(lambda: backlog(site) < left)
    assert site.left() == 90


@case("postgres", long=BOTH)
def a_policy_gets_its_turn_beside_cron(site):
    expect_turn(site, lambda: command(site, "--due"), site.run)


@case("sqlite", long=BOTH)
def a_policy_gets_its_turn_beside_a_named_run(site):
    expect_turn(site, lambda: command(site, "a"), site.run)


@case(long=BOTH)
def a_policy_gets_its_turn_in_a_daemon(site):
    expect_turn(site, site.daemon, site.run)


@case(long=BOTH)
def a_policy_that_is_newer_than_the_command_gets_its_turn(site):
    prepare(site)
    site.write(a=BACKLOG)
    with command(site, "a"):
        until(lambda: backlog(site) < 9000)
        site.write(a=BACKLOG, p={})
        assert site.run()["items"] == 10


@case(long=BOTH)
def backlogs_take_turns_one_at_a_time(site):
    def are_all_served():
        operations = json.loads(site.drover("--json", "status"))
        return len(operations) == 4 and all(operation["items"]["done"] > 0 for operation in operations)
    prepare(site)
    site.write(p={}, **{f"a{n}": {**BACKLOG, "where": f"id % 4 = {n}"} for n in range(3)})
    site.listed()
    site.at("2031-01-02T03:16")
    with command(site, "--due"):
        for _ in iter(are_all_served, True):
            assert running_steps(site) <= 1
            assert site.runs("a0") == [] or site.runs("a0")[0]["items"] < 400, "one policy keeps the database"


@case("sqlite")
def a_run_that_ends_at_its_run_time_is_not_a_success(site):
    prepare(site)
    policy = {**BACKLOG, "run_time": "1h", "approve_above": 10}
    site.write(p={**policy, "where": "id <= 1000 OR id > 9000"})
    site.due("2031-01-02T03:16", REFUSED)
    site.policy("approve", "p", "--yes")
    site.policy("run", "--due", code=KILLED, fault="policy.tied=kill")
    site.listed()
    assert site.due("2031-01-02T05:00", EARLY) == [("p", "stopped")] and backlog(site) == 9000
    site.at("2031-01-03T03:16")
    with command(site, "--due") as cron:
        until(lambda: backlog(site) < 9000)
        site.at("2031-01-03T05:00")
        assert cron.wait(120) == 0
    assert [(run["succeeded"], run["cause"]) for run in site.runs()] == [(False, "run_time")] * 2
    assert site.listed()["last_success_at"] is None
    assert site.policy("report")["totals"]["succeeded"] == 0
    site.at("2031-01-04T03:16")
    assert site.firing() == set()
    site.at("2031-01-04T05:30")
    assert site.firing() == {"silent_policies"}
    site.sql("INSERT INTO other SELECT id + 9000 FROM other WHERE id > 1000;")
    assert site.run(code=REFUSED)["cause"] == "larger"  # those runs are its history


@case("sqlite", long=(*SERVERS, *POOLS))
def rows_that_are_kept_on_purpose_are_not_overdue(site):
    keep_state_in_folder(site)
    site.sql("CREATE TABLE other(id int PRIMARY KEY, at date); CREATE TABLE "
             "child(id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES other(id));"
             "INSERT INTO other VALUES (1, '2001-01-01'), (2, '2002-01-01'), (3, '2030-11-30'), (4, '2030-12-03'),"
             " (5, '2030-12-04'), (6, '2031-01-01'); INSERT INTO child VALUES (1);")
    site.write(p={**BY_AGE, "table": "other", "skip_referenced": True})
    site.drover("legal-hold", "add", "case", "--url", "shop", "--table", "other", "--where", "id = 2", "--note", "r")
    measured, = site.policy("list", "--measure")["policies"]
    assert measured["oldest_overdue"].startswith("2030-11-30") and measured["overdue_seconds"] // 86400 == 2, measured
    for day, status in (2, "done"), (3, "done"), (4, "done"), (5, "nothing_due"):
        assert site.due(f"2031-01-0{day}T03:16") == [("p", status)]
        assert site.listed()["overdue_seconds"] == 0 and site.firing() == set(), day
    measured, = site.policy("list", "--measure")["policies"]
    assert (measured["overdue_seconds"], measured["overdue_known"], backlog(site)) == (0, True, 3)
    site.sql("DROP TABLE child;")


@case("sqlite")
def a_longer_age_and_the_newest_rows_are_not_overdue(site):
    site.sql("CREATE TABLE other(id INTEGER PRIMARY KEY, at TEXT);"
             "INSERT INTO other VALUES (1, '2020-12-30'), (2, '2021-06-01'), (3, '2031-01-01');")
    site.write(p={**BY_AGE, "table": "other", "keep_newest": {"count": 2, "by": "at"}},
               q={**BY_AGE, "table": "other",
                  "older_than": {"column": "at", "age": "1d", "tenant": "id", "ages": {"1": "10y", "2": "10y"},
                                 "timezone": "UTC"}})
    assert [p["overdue_seconds"] // 86400 for p in site.policy("list", "--measure")["policies"]] == [0, 2]


@case("sqlite")
def a_store_without_items_to_delete_is_a_quiet_night(site):
    site.sql("CREATE TABLE other(id INTEGER PRIMARY KEY, at TEXT);")
    with contextlib.closing(RedisSite(DROVER, "redis-server", site.home)) as servers:
        with mock.patch.dict(os.environ, LD_PRELOAD=""):  # Redis does not start on a moved clock
            redis = servers.server()
        site.file.write_text(json.dumps({"defaults": {"schedule": "@daily", "older_than": BY_AGE["older_than"]},
                                         "policies": {"p": {"store": redis.url, "match": ["u:*"]},
                                                      "q": {"store": "shop", "table": "other"}}}))
        assert site.run()["succeeded"] and site.run("q")["succeeded"]
        redis.many([("HSET", "u:1", "at", 1500000000), ("HSET", "u:2", "name", "open")])
        assert site.policy("run", "p", "--yes")["runs"][0]["items"] == 1
        assert site.run()["succeeded"]
        assert any(warning["collection"] is None
                   for warning in site.policy("plan", "p")["policies"][0]["plan"]["warnings"])


@case("sqlite")
def the_next_due_time_runs_after_an_outage(site):
    def set_write_version(version):
        """SQLite only reads a file whose version is above 2."""
        with open(site.folder, "r+b") as file:
            file.seek(18)
            file.write(bytes([version]))
    site.sql("PRAGMA journal_mode = DELETE;")
    site.write(p={"where": "id <= 90", "tuning": {"rate": 8}})
    site.at("2031-01-02T03:16")
    site.policy("run", "--due", code=KILLED, fault="worker.saved@2=kill")
    set_write_version(3)
    try:
        assert site.due("2031-01-02T03:17", BLOCKED) == [("p", "blocked")] and site.left() < 100
    finally:
        set_write_version(1)
    site.write(p={"where": "id <= 90"})
    assert site.due("2031-01-02T04:00") == []
    assert site.due("2031-01-03T03:16") == [("p", "done")] and site.left() == 10
    assert [(run["status"], run["succeeded"]) for run in site.runs()] == [("stopped", False), ("done", True)]
    site.drover("health")
    for operation in "21":
        site.drover("rollback", operation, "--yes")
    assert site.left() == 100


@case("sqlite")
def a_block_that_needs_a_person_stays(site):
    site.write(p={})
    site.at("2031-01-02T03:16")
    site.policy("run", "--due", code=KILLED, fault="policy.tied=kill")
    site.sql("ALTER TABLE t RENAME TO other;")
    assert site.due("2031-01-02T03:17", BLOCKED) == [("p", "blocked")]
    site.sql("ALTER TABLE other RENAME TO t;")
    assert site.due("2031-01-04T03:16", BLOCKED) == [("p", "blocked")] and site.left() == 100


@case("sqlite")
def health_names_the_way_out_of_a_run_that_a_migration_has_blocked(site):
    site.write(p={"with_children": True})
    site.policy("run", "p", code=KILLED, fault="policy.tied=kill")
    site.sql("CREATE TABLE late (id INTEGER PRIMARY KEY REFERENCES t);")
    site.policy("run", "--due", code=BLOCKED)
    assert "drover stop" in site.drover("health", code=UNHEALTHY)
    site.drover("stop", "1")
    assert site.run(code=REFUSED)["cause"] == "new_child"
    site.policy("approve", "p", "--yes")
    assert site.run()["succeeded"]
    site.drover("quarantine", "retry", "1")
    assert "quarantine" not in site.drover("health")


@case("postgres")
def a_database_that_is_closed_is_waited_for(site):
    site.admin("CREATE DATABASE closed ALLOW_CONNECTIONS false;")
    site.write(p={"store": site.url.rpartition("/")[0] + "/closed"})
    assert site.policy("plan", code=5)["policies"][0]["error"]["code"] == "UNREACHABLE"


@case("sqlite", long=BOTH)
def looking_at_a_draft_changes_nothing(site):
    def look():
        for words in ("list", "--measure"), ("runs",), ("report",), ("plan",), ("check",):
            site.policy(*words, "--policies", draft)
    draft = site.home / "draft.yaml"
    draft.write_text(site.text(p={"where": "id <= 50"}, same={"where": "id < 0"}, idea={}))
    look()
    assert [path.name for path in site.data.iterdir()] == ["drover.json"]
    assert site.kind == "sqlite" or site.rows("pg_namespace", f"nspname = '{site.schema}'") == []
    site.write(p={}, same={"where": "id < 0"})
    site.run("same")
    before = site.policy("list"), site.drover("--json", "audit")
    look()
    site.configure(policies=str(draft))
    listed = site.policy("list")["policies"]
    assert [(p["name"], p["last_run"] is not None) for p in listed] == [("idea", False), ("p", False), ("same", True)]
    draft.write_text("policies: {p: {}}")
    site.policy("list")
    site.policy("plan", code=INPUT)
    site.configure()
    assert (site.policy("list"), site.drover("--json", "audit")) == before


@case("postgres", long=BOTH)
def a_new_child_table_waits_for_approval(site):
    def add_child(name, parent, rule=""):
        site.sql(f"CREATE TABLE {name} (id INTEGER PRIMARY KEY REFERENCES {parent} {rule});"
                 f"INSERT INTO {name} VALUES (1);")
    add_child("notes", "t")
    site.write(p={"with_children": True})
    assert site.run()["items"] == 11
    site.sql("CREATE TABLE bills (id INTEGER PRIMARY KEY REFERENCES t);")
    assert site.run()["status"] == "nothing_due"  # which approves nothing
    site.sql("INSERT INTO t VALUES (1); INSERT INTO bills VALUES (1);")
    site.write(q={"with_children": True})  # nor does a new name
    assert site.run("q", code=REFUSED)["cause"] == "new_child"
    first = site.listed("q")["approval"]
    assert "bills" in first["reason"] and "notes" not in first["reason"]
    add_child("fees", "bills", "ON DELETE CASCADE")
    site.policy("approve", "q", "--yes")
    assert "fees" in site.run("q", code=REFUSED)["reason"] and site.left() == 91
    with site.daemon() as daemon:
        remote(daemon, "approve", "q", "--yes")
        until(lambda: site.left() == 90)
    assert site.policy("report")["policies"][0]["children"] == dict.fromkeys(("notes", "bills", "fees"), "delete")


@case("sqlite")
def the_report_shows_missed_nights_undated_rows_and_held_archives(site):
    def gaps(*period):
        return [(gap["first_due_at"][:10], gap["missed"]) for gap in site.policy("report", *period)["gaps"]]
    site.sql("ALTER TABLE t ADD at TEXT; UPDATE t SET at = '2020-01-01' WHERE id <= 7;")
    site.write(p={"older_than": BY_AGE["older_than"]})
    assert site.policy("plan")["policies"][0]["plan"]["undated"] == 3
    for moment in "02T03:16", "03T09:00", "08T03:16":
        site.due("2031-01-" + moment)
    site.at("2031-01-11T03:00")
    assert gaps() == [("2031-01-09", 1), ("2031-01-04", 4)]
    assert gaps("--from", "2031-01-05", "--to", "2031-01-06") == [("2031-01-05", 2)]
    assert site.policy("report")["policies"][0]["archives_held"] == 0
    site.drover("legal-hold", "add", "case", "--url", "shop", "--table", "t", "--where", "id < 20", "--note", "claim")
    entry = site.policy("report")["policies"][0]
    assert (entry["missed"], entry["undated"], entry["archives_held"]) == (5, 3, 1)


if __name__ == "__main__":
    sys.exit(run_cases(PolicySite))
