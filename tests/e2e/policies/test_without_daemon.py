#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An installation with only a cron line removes expired archives and old records. libfaketime moves the clock."""
import json
import os
import pathlib
import sys

import paths  # noqa: F401
import daemons_site
from fake_clock import later
from harness import (DONE, DROVER, INPUT, REFUSED, case, cases, must, run_cases, run_drover, running, same, serving,
                     skip, until)
from s3_client import why_no_bucket
from sql_site import Site

SHORT_AGES = {"ages": {"queue": "7d", "state": "30d"}}


class Cron(Site):
    def reset(self):
        self.fill("events", "id INTEGER PRIMARY KEY, email TEXT, at TEXT", "n, n || '@example.com', '2999-01-01'")
        os.mkdir(self.data)
        self.last_id = 0

    def write(self, name, content):
        pathlib.Path(self.data, name).write_text(json.dumps(content))

    def run(self, day, *words, **how):
        return run_drover(self.data, *words, variables=later(day), **how)

    def line(self, where):
        return "sql", "purge", "--url", self.url, "--table", "events", "--where", where, "--yes", "--quiet"

    def night(self, day, *options):
        """Deletes one row. A healthy cron line prints nothing."""
        self.last_id += 1
        done = self.run(day, *self.line(f"id = {self.last_id}"), *options)
        same(done.stdout + done.stderr, "")

    def add_yearly_policy(self):
        policy = {"store": self.url, "table": "events", "older_than": {"column": "at", "age": "90d"}}
        self.write("policies.json", {"policies": {"old": policy | {"approve_above": 1000, "schedule": "@yearly"}}})
        return "policy", "run", "--due", "--quiet", "--policies", f"{self.data}/policies.json"

    def archives(self):
        return sorted(int(path.name[3:]) for path in pathlib.Path(self.data).glob("archive/op-*"))

    def operations(self):
        return sorted(each["id"] for each in json.loads(self.run(0, "status", "--json").stdout))


def open_site(kind, folder):
    if kind == "sqlite":
        return Cron(kind, os.path.join(folder, kind))
    return daemons_site.Site(DROVER, folder)


@case("sqlite")
def every_kind_of_cron_line_expires_archives(site):
    lines = [(site.line("id = 500"), DONE), (site.line("id = 0"), DONE), (site.line("id > 0"), REFUSED),
             (site.add_yearly_policy(), DONE)]
    site.run(0, *lines[-1][0])
    for number in range(len(lines)):
        site.night(0, "--archive-days", str(number + 1))
    for number, (words, code) in enumerate(lines, 1):
        site.run(number + 0.5, *words, code=code)
        same([each for each in site.archives() if each <= 4], list(range(number + 1, 5)), words)


@case("sqlite")
def a_restore_that_fails_keeps_its_overdue_archive(site):
    site.night(0)
    site.run(31, "restore", "1", "idd=1", "--yes", code=INPUT)
    site.run(31, "restore", "1", "id=1", "--yes")
    same(site.rows("events", "id = 1", "id"), ["1"])


@case("sqlite")
def a_dry_run_a_hold_a_setting_and_a_wrong_year_keep_archives(site):
    idle = site.add_yearly_policy()
    site.night(0)
    site.run(31, *site.line("id = 500"), "--dry-run")
    site.run(31, *site.line("id > 0"), "--dry-run", code=REFUSED)
    site.run(500, *idle)
    for maintenance in {"expire_archives": False}, {"enabled": False}, {"weekly_at": "off"}:
        site.write("drover.json", {"maintenance": maintenance})
        site.run(31, *idle)
    site.write("drover.json", {})
    site.run(0, "legal-hold", "add", "case", "--url", site.url, "--table", "events", "--note", "a dispute")
    site.run(31, *idle)
    same(site.archives(), [1])


@case("sqlite")
def an_erasure_becomes_final(site):
    site.write("subject-map.json", {"version": 3, "identities": ["email"],
                                    "places": {"events": {"store": site.url, "find": {"email": "email"}}}})
    site.run(0, "subject", "erase", "--map", f"{site.data}/subject-map.json", "email=7@example.com", "--yes")
    site.run(31, *site.add_yearly_policy())
    erasures = json.loads(site.run(31, "subject", "list", "--json").stdout)["erasures"]
    same([each["state"] for each in erasures], ["final"])


@case("sqlite")
def records_stay_for_a_year_by_default(site):
    for day in 0, 200, 399, 402:
        site.night(day)
    same(site.operations(), [1, 2, 3, 4])
    site.night(404)
    same(site.operations(), [2, 3, 4, 5])


@case("sqlite")
def configured_ages_keep_the_records_bounded(site):
    site.write("drover.json", {"maintenance": SHORT_AGES})
    for day in range(0, 40, 2):
        site.night(day, "--archive-days", "1")
    same(site.operations(), list(range(16, 21)))


@case("sqlite")
def a_backlog_of_records_is_spread_over_several_commands(site):
    queue = Site("sqlite", f"{site.data}/queue.db")
    site.night(0, "--irreversible")
    queue.sql("CREATE TEMP TABLE copies AS WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s"
              " WHERE n < 699) SELECT o.* FROM operations o, s;"
              " UPDATE copies SET id = rowid + 1, uid = lower(hex(randomblob(16))),"
              " operation_group = rowid, steps = 0, ended_at = ended_at - (500 + rowid) * 86400000;"
              " INSERT INTO operations SELECT * FROM copies;")
    site.run(2, *site.line("id = 0"))
    must(100 < int(queue.sql("SELECT count(*) FROM operations;")) <= 200, "one command removes about 500")
    site.run(2, *site.line("id = 0"))
    same(site.operations(), [1])


@case("sqlite")
def settings_and_one_wrong_night_keep_records(site):
    site.write("drover.json", {"maintenance": SHORT_AGES})
    for day in 0, 200, 2, 4:
        site.night(day, "--irreversible")
    for maintenance in {"enabled": False}, {"daily_at": "off", "weekly_at": "off"}:
        site.write("drover.json", {"maintenance": SHORT_AGES | maintenance})
        for day in 100, 110:
            site.run(day, *site.line("id = 0"))
    same(site.operations(), [1, 2, 3, 4])


@case("sqlite")
def a_neighbour_neither_prevents_nor_feels_the_cleanup(site):
    site.write("drover.json", {"maintenance": SHORT_AGES})
    site.fill("other", "id INTEGER PRIMARY KEY", "n")
    site.night(0, "--irreversible")
    site.night(10)
    words = "sql", "purge", "--url", site.url.replace(site.folder, site.folder + "-copy"), "--table", "other"
    site.sql(f"VACUUM INTO '{site.folder}-copy';")
    with running(DROVER, "--data", site.data, *words, "--where", "id > 1", "--yes", variables=later(12),
                 fault="worker.leased=delay:4000") as neighbour:
        until(lambda: 3 in site.operations())
        site.night(12)
        must(1 not in site.operations(), "the old record is still there")
        same(neighbour.wait(), DONE)


@case("sqlite")
def a_daemon_keeps_the_work_to_itself(site):
    site.night(0)
    idle = site.add_yearly_policy()
    with serving("--data", site.data):
        site.run(31, *idle)
    same(site.archives(), [1])


@case("postgres")
def archives_in_a_bucket_expire_on_shared_state(site):
    machine = daemons_site.Machine(site)
    site.shop.sql("CREATE TABLE events AS SELECT generate_series(1, 600) id; ALTER TABLE events ADD PRIMARY KEY (id);")
    line = "sql", "purge", "--url", "shop", "--table", "events", "--yes", "--where"
    machine.drover(*line, "id = 1")
    site.ask("UPDATE operations SET archive_until = ended_at RETURNING id")
    machine.drover(*line, "id = 2")
    same([site.column(number, "archive_expired") for number in (1, 2)], [1, 0])


if reason := why_no_bucket():
    skip("shared state", reason, len(cases.pop("postgres", [])))
sys.exit(run_cases(open_site))
