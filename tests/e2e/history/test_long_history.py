#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Everyday work costs what its answer costs, not what the history holds.

Two installations differ only in their age. The cost is what drover reads from SQLite and from archives, or the
statements and pages that PostgreSQL counts. test_long_history.py BUILD [NAME...]"""
import contextlib
import ctypes
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

import paths  # noqa: F401
from harness import (DROVER, KILLED, UNHEALTHY, ask, ask_json, must, run_each, same, scratch_folder, skip, until)
from long_history import ROUTES, ROWS_PER_RUN, LongHistory
from s3_client import s3_server, why_no_bucket
from sql_database import Database

POLICIES, YOUNG_NIGHTS, OLD_NIGHTS, NIGHTS_TODAY = 4, 100, 3000, 2
IN_OPEN = 0x20


def read_calls(pid="self"):
    """Those of a process, and of the children that it has waited for. SQLite reads one page with each."""
    return int(re.search(r"syscr: (\d+)", pathlib.Path(f"/proc/{pid}/io").read_text())[1])


@contextlib.contextmanager
def noting_opened(folder):
    """Yields a set, which afterwards has the names of what was opened in the folder."""
    libc, names = ctypes.CDLL(None), set()
    events = libc.inotify_init1(os.O_NONBLOCK)
    must(libc.inotify_add_watch(events, bytes(folder), IN_OPEN) >= 0, "the folder cannot be watched")
    yield names
    with contextlib.suppress(BlockingIOError):
        while True:
            names.update(re.findall(rb"op-\d+", os.read(events, 1 << 16)))
    os.close(events)


def grown(folder, nights, shared=None):
    site = LongHistory(DROVER, folder, POLICIES, shared)
    site.grow(nights, NIGHTS_TODAY)
    site.drover("status", "--totals")  # stores the summaries
    return site


def run_one_policy(site):
    site.age_rows(site.tables[0])
    site.drover("policy", "run", f"old-{site.tables[0]}")


def costs_of(site, count_command, count_daemon):
    """{what: counts}. The functions give the counters so far, the second for a daemon."""
    def cost(count, action, *args):
        before = count()
        action(*args)
        return [now - then for now, then in zip(count(), before)]

    def idle(daemon):
        """Until two more health checks have begun."""
        def checked_at():
            return re.findall(r"^drover_health_look_time_seconds (\S+)", ask(daemon.port, "GET", "/metrics")[1], re.M)
        for _ in range(2):
            last = checked_at()
            time.sleep(1)
            until(lambda: checked_at() != last, pause=0.3)

    site.drover("policy", "run", "--due")
    costs = {re.sub(r"\d{4}-\d\d-\d\d", "DAY", command): cost(count_command, site.drover, *command.split())
             for command in site.commands()}
    costs["a run"] = cost(count_command, run_one_policy, site)
    site.configure(notify={"command": "true"}, maintenance={"daily_at": "off", "health_every": "1s"})
    with site.serving() as daemon:
        costs["a daemon's start and idle rounds"] = cost(lambda: count_daemon(daemon), idle, daemon)
    site.configure(maintenance={"enabled": False})
    with site.serving() as daemon:
        for route in ROUTES:
            costs[route] = cost(lambda: count_daemon(daemon), ask, daemon.port, "GET", route)
    return costs


def check_flat(young, old, slack):
    """`slack` allows for deeper indexes, and for what a daemon polls meanwhile."""
    grown_costs = {what: (young[what], cost) for what, cost in old.items()
                   if any(new > 2 * before + more for new, before, more in zip(cost, young[what], slack))}
    same(grown_costs, {}, "these cost more than twice as much in the old installation")


def sqlite_is_read_no_more_with_age(folder):
    def costs(nights):
        site = grown(folder / str(nights), nights)
        return costs_of(site, lambda: [read_calls()], lambda daemon: [read_calls(daemon.pid)])
    check_flat(costs(YOUNG_NIGHTS), costs(OLD_NIGHTS), slack=[150])


def postgres_is_asked_no_more_with_age(folder):
    if why_no_bucket():
        return skip("a long history in shared state", why_no_bucket())

    def costs(nights, bucket):
        options = "-c", "shared_preload_libraries=pg_stat_statements"
        state = Database("postgres", str(folder / f"state-{nights}"), options)
        stack.callback(state.stop)
        subprocess.run([*state.shell, "-Upostgres", "-cCREATE EXTENSION pg_stat_statements"], env=state.env, check=True)
        site = grown(folder / str(nights), nights, (state, {**bucket, "DROVER_KEY_FILE": "none",
                                                            "DROVER_ARCHIVE": f"s3://drover/{nights}"}))
        site.state.query("VACUUM ANALYZE")

        def count(*_):
            return list(map(int, site.state.query("SELECT sum(calls), sum(shared_blks_hit + shared_blks_read) "
                                                  "FROM public.pg_stat_statements(false)")[0]))
        return costs_of(site, count, count)

    with contextlib.ExitStack() as stack:
        bucket = stack.enter_context(s3_server(folder / "s3"))
        check_flat(costs(YOUNG_NIGHTS, bucket), costs(OLD_NIGHTS, bucket), slack=[40, 600])


def an_upgrade_shows_its_progress_and_survives_kills(folder):
    site = LongHistory(DROVER, folder, POLICIES)
    nights = 400
    site.grow(nights, 0)
    unsummarized = "SELECT count(*) FROM operations WHERE summary_stamp <> id + ended_at + revision"
    left = [site.state.query(unsummarized)[0][0]]
    for _ in range(2):
        killed = site.drover("status", "--totals", fault="queue.summaries.uncommitted@3=kill", code=KILLED)
        must(f"of {left[-1]:,} operations" in killed.stderr, killed.stderr)  # wording: the progress is the contract
        left.append(site.state.query(unsummarized)[0][0])
    must(left[0] > left[1] > left[2] > 0, f"each attempt must keep what it has done: {left}")
    expected = {"items": (1 + nights * POLICIES) * ROWS_PER_RUN, "put_back": 0}
    with site.serving() as daemon:  # which answers before it has caught up
        same(ask_json(daemon.port, "/history")["actions"]["deleted"], expected)
        until(lambda: site.state.query(unsummarized) == [(0,)], what="the daemon to store the rest")
        same(ask_json(daemon.port, "/history")["actions"]["deleted"], expected)
    same(site.drover("status", "--totals").stderr, "")


def many_archives_are_checked_in_rotation(folder):
    site = LongHistory(DROVER, folder, policies=1)
    count, archive = 700, site.data / "archive"
    site.shop.query(f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count}) "
                    "INSERT INTO mails SELECT 100 + i, 1 FROM n")
    with site.serving() as daemon:
        for n in range(count):
            ask_json(daemon.port, "/operations", {"kind": "sql.purge", "store": "shop", "table": "mails",
                                                  "where": f"id = {101 + n}"})
        until(lambda: ask_json(daemon.port, "/operations?status=open")["operations"] == [])

    def findings():
        with noting_opened(archive) as opened:
            report = site.answer("health", code=(0, UNHEALTHY))
        same(report["archives"]["kept"], count)
        must(len(opened) < count * 3 / 4, f"one check has opened {len(opened)} archives")
        return {(each["type"], detail["operation"]) for each in report["issues"] + report["warnings"]
                for detail in each["details"]}

    same(findings(), set())
    shutil.move(archive / "op-3", folder / "lost")
    shutil.copytree(archive / "op-5", archive / "op-9000")
    both = {("damaged_archives", 3), ("orphaned_archives", 9000)}
    must(any(findings() == both for _ in range(5)), "one rotation must find the loss and the orphan")
    for _ in range(5):
        same(findings(), both, "a finding must last while its cause does")
    shutil.move(folder / "lost", archive / "op-3")
    shutil.rmtree(archive / "op-9000")
    same(findings(), set())
    with noting_opened(archive) as opened:
        newest = site.answer("archive", "list", "--limit", "10")
    same([each["operation"] for each in newest], list(range(count, count - 10, -1)))
    same(len(opened), 10)
    same(len(json.loads(site.drover("--json", "archive", "list").stdout)), count)


@contextlib.contextmanager
def open_folder(_):
    with scratch_folder() as folder:
        yield pathlib.Path(folder)


sys.exit(run_each([sqlite_is_read_no_more_with_age, postgres_is_asked_no_more_with_age,
                   an_upgrade_shows_its_progress_and_survives_kills, many_archives_are_checked_in_rotation],
                  open_folder))
