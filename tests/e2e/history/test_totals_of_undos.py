#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Totals count each row in its own table through rollbacks and restores, and a cleanup leaves nothing else behind."""
import json
import os
import pathlib
import sys

import paths  # noqa: F401
from fake_clock import preload
from harness import BLOCKED, KILLED, case, run_cases, run_drover, same, serving
from sql_site import Site


class Blog(Site):
    def reset(self):
        self.fill("people", "id INTEGER PRIMARY KEY, email TEXT", "n, n || '@example.com'", rows=5)
        self.fill("posts", "id INTEGER PRIMARY KEY, author INTEGER NOT NULL REFERENCES people (id),"
                  " editor INTEGER REFERENCES people (id) ON DELETE SET NULL", "n, n, 1", rows=5)

    def job(self, verb, table, where):
        return "sql", verb, "--url", self.url, "--table", table, "--where", where, "--yes"

    def totals(self, *options):
        """The items of each table, and how many are back."""
        lines = json.loads(run_drover(self.data, "status", "--totals", "--json", *options).stdout)["tables"]
        return {line["table"].removeprefix("main."): (line["items"], line["put_back"]) for line in lines}

    def prune(self):
        self.drover("archive", "expire", 1, "--yes")
        self.drover("cleanup", "--older-than", "0s")


def open_site(kind, folder):
    return Blog(kind, os.path.join(folder, kind))


@case("sqlite")
def a_run_over_midnight_counts_whole_and_then_on_its_first_day(site):
    def at(moment):
        return {**preload(), "FAKETIME": f"@{moment}", "TZ": "UTC"}

    def months():
        return site.totals("--since=2024-03-01", "--until=2024-03-31"), site.totals("--since=2024-04-01")

    run_drover(site.data, *site.job("purge", "posts", "id < 5"), "--batch-min", 1, "--batch-max", 2,
               variables=at("2024-03-31 23:00:00"), fault="worker.saved=kill", code=KILLED)
    run_drover(site.data, "run", 1, "--yes", variables=at("2024-04-01 01:00:00"))
    same(months(), ({"posts": (4, 0)}, {"posts": (4, 0)}), "on record")
    site.prune()
    same(months(), ({"posts": (4, 0)}, {}), "pruned")


@case("sqlite")
def a_repeated_rollback_keeps_what_is_back(site):
    site.drover(*site.job("purge", "posts", "id < 5"))
    site.drover("rollback", 1, "--yes")
    site.sql("UPDATE posts SET editor = 2 WHERE id = 1;")
    site.drover("rollback", 1, "--yes", code=BLOCKED)
    same(site.totals(), {"posts": (4, 4)})


@case("sqlite")
def a_reference_that_stays_empty_is_not_a_missing_row(site):
    site.drover(*site.job("purge", "people", "id = 1"), "--with-children")
    site.sql("UPDATE posts SET editor = 3 WHERE id = 2;")
    site.drover("rollback", 1, "--yes", code=BLOCKED)
    same(site.totals(), {"people": (1, 1), "posts": (1, 1)})


@case("sqlite")
def a_withdrawn_erasure_keeps_its_tables_under_a_daemon(site):
    places = {"people": {"store": site.url, "find": {"email": "email"}, "children": {"posts": "delete"}}}
    os.mkdir(site.data)
    links = {site.url: [{"owner": "posts.author"}, {"mention": "posts.editor"}]}
    the_map = {"version": 3, "identities": ["email"], "links": links, "places": places}
    pathlib.Path(site.data, "subject-map.json").write_text(json.dumps(the_map))
    with serving("--data", site.data):
        site.drover("subject", "erase", "email=2@example.com", "--yes")
        site.drover("rollback", 1, "--yes")
        site.drover("subject", "finalize", 1, "--yes")
        same(site.totals(), {"people": (1, 1), "posts": (1, 1)})


@case("sqlite")
def the_conflicts_of_a_restore_go_with_its_record(site):
    site.drover(*site.job("update", "posts", "id < 3"), "--set", "editor = 2")
    site.sql("UPDATE posts SET editor = 3;")
    site.drover("restore", 1, "id=1", "--yes", code=BLOCKED)
    site.prune()
    same(run_drover(site.data, "health").stdout.count("orphaned_archives"), 0)
    site.drover("archive", "expire", 2, "--yes")
    site.drover("cleanup", "--older-than", "0s")
    same(json.loads(run_drover(site.data, "status", "--json").stdout), [])
    same(list(pathlib.Path(site.data).glob("archive/*")), [])


sys.exit(run_cases(open_site))
