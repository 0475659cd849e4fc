#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""Nights of retention policies: test_policies_over_weeks.py [BUILD] [--long]

A daemon runs seven policies on PostgreSQL, MySQL, MongoDB and Redis while an application writes. It is killed and stays
away for three nights, a policy is edited, a run is rolled back, and legal holds come and go. After each night the
stores must hold exactly what a model says. --long has 60 nights; otherwise the same events take 10.

libfaketime moves only drover's clock. The nights lie in the past, and an age counts from the earlier of its clock and
the server's."""
import calendar
import collections
import contextlib
import datetime
import itertools
import json
import os
import pathlib
import random
import signal
import subprocess
import sys
import zoneinfo

import paths  # noqa: F401
from nights_stores import Carts, Documents, Item, Orders, Rows, start_servers, why_missing
from fake_clock import Clock
from ports import reserve_port
from harness import DROVER, IS_LONG, Failed, ask_json, finish, run_command, scratch_folder, skip_suite_if, wait_for

BERLIN, UTC, DAY = zoneinfo.ZoneInfo("Europe/Berlin"), datetime.timezone.utc, datetime.timedelta(days=1)
# Berlin skips 02:30 on 31 March 2024.
FIRST_NIGHT = datetime.datetime(2024, 3, 1 if IS_LONG else 30, 3, 40, tzinfo=BERLIN)
NIGHTS = 60 if IS_LONG else 10
# The night before which each happens.
HOLD, KILL, EDIT, APPROVE, ROLL_BACK, RESUME, RELEASE = (
    (9, 19, 34, 37, 41, 45, 50) if IS_LONG else (1, 2, 7, 8, 8, 9, 9))
RETURN = KILL + 4
HELD_OWNER, WAIT_S, LIVE_ITEMS_MAX = 3, 300, 20
POLICIES = """defaults: {schedule: "15 3 * * *", timezone: Europe/Berlin, run_time: 2h, archive_days: 14,
           approve_above: 1000,
           tuning: {batch_items_max: 10}}
policies:
  sessions: {store: shop, table: sessions, older_than: {column: at, timezone: UTC, age: 7d}, schedule: "30 2 * * *"}
  orders: {store: shop, table: orders, older_than: {column: at, timezone: UTC, age: 1mo}, with_children: true}
  events:
    store: tracker
    table: events
    older_than: {column: at, timezone: UTC, age: DEFAULT_AGE, tenant: owner, ages: {1: 3d, 2: forever}}
  builds: {store: tracker, table: builds, keep_newest: {count: 5, per: owner, by: at}}
  logs: {store: logs, database: app, collection: logs, older_than: {field: at, age: 6d}, filter: {owner: {$ne: 0}}}
  carts: {store: cache, match: ["cart:*"], older_than: {field: at, age: 4d}}
  broken: {store: shop, table: missing, older_than: {column: at, timezone: UTC, age: 1d}}
"""


def moment_of(night):
    return (FIRST_NIGHT + night * DAY).astimezone(UTC)


def month_before(moment):
    year, month = divmod(moment.year * 12 + moment.month - 2, 12)
    return moment.replace(year, month + 1, min(moment.day, calendar.monthrange(year, month + 1)[1]))


class Model:
    """What each policy's store should hold."""

    def __init__(self, names):
        self.items = {name: set() for name in names}
        self.last_deleted = {}
        self.halted = {}  # the state of policies that do not run
        self.default_days, self.has_holds = 10, False

    def due(self, name, now):
        items = self.items[name]
        is_due = {
            "sessions": lambda item: item.at < now - 7 * DAY,
            "orders": lambda item: item.at < month_before(now),
            "events": lambda item: item.owner != 2 and item.at < now - DAY * {1: 3}.get(item.owner, self.default_days),
            "builds": lambda item: sum(other.owner == item.owner and other > item for other in items) >= 5,
            "logs": lambda item: item.owner != 0 and item.at < now - 6 * DAY,
            "carts": lambda item: item.at < now - 4 * DAY,
        }[name]
        due = set(filter(is_due, items))
        held = {item for item in due if item.owner == HELD_OWNER and self.has_holds and name != "sessions"}
        return due - held, held


class Nights:
    def __init__(self, drover, folder, servers):
        postgres, mysql, mongodb, redis = servers
        self.places = {"sessions": Rows(postgres, "sessions", "timestamptz"), "orders": Orders(postgres),
                       "events": Rows(mysql, "events", "bigint"), "builds": Rows(mysql, "builds", "datetime"),
                       "logs": Documents(mongodb), "carts": Carts(redis)}
        self.model, self.clock = Model(self.places), Clock(folder)
        self.drover, self.data, self.log = drover, folder / "data", folder / "daemon.log"
        self.dice, self.ids, self.daemon, self.url = random.Random(1), itertools.count(1), None, None
        self.data.mkdir()
        stores = dict(zip(("shop", "tracker", "logs", "cache"), (server.url for server in servers)))
        (self.data / "drover.json").write_text(json.dumps({"stores": stores}))
        self.write_policies("10d")

    # The daemon

    def write_policies(self, default_age):
        (self.data / "new").write_text(POLICIES.replace("DEFAULT_AGE", default_age))
        (self.data / "new").replace(self.data / "policies.yaml")

    def start(self, fault=""):
        self.port = reserve_port()
        address = f"127.0.0.1:{self.port}"
        self.url = f"http://{address}"
        with open(self.log, "a") as log:
            self.daemon = subprocess.Popen([self.drover, "--data", self.data, "serve", "--listen", address,
                                            "--allow-anonymous"],
                                           env=dict(os.environ, DROVER_FAULT=fault), stdout=log, stderr=log)
        wait_for("the policies", lambda: len(self.listed()) == len(self.places) + 1)

    def stop(self):
        self.daemon.terminate()
        assert self.daemon.wait(WAIT_S) == 0

    def listed(self):
        assert self.daemon.poll() is None, "the daemon has ended"
        with contextlib.suppress(OSError, Failed):
            return {policy["name"]: policy for policy in ask_json(self.port, "/policies")["policies"]}
        return {}

    def command(self, *words):
        return json.loads(run_command([self.drover, "--server", self.url, "--json", *words]).stdout)

    # The application

    def write(self, moments, but=None):
        for name, place in self.places.items():
            items = [Item(at, next(self.ids), self.dice.randrange(5)) for at in moments if name != but]
            if items:
                place.add(items)
                self.model.items[name].update(items)

    def work_by_day(self, now, count):
        """Half an hour from every cutoff, and often at the same time."""
        self.write([now - datetime.timedelta(hours=self.dice.randrange(23), minutes=30) for _ in range(count)])

    def work_by_night(self, now, turn):
        """A new build would displace an old one only if the plan has seen it."""
        if turn < LIVE_ITEMS_MAX:
            self.write([now - datetime.timedelta(minutes=30)], but="builds")
        for name, place in self.places.items():
            place.touch(self.dice.choice(sorted(self.model.items[name])[:30]))

    # What people do by day

    def change_holds(self, is_adding):
        where = "--where", f"owner = {HELD_OWNER}"
        for name, words in (("orders", ("shop", "--table", "orders", *where)),
                            ("events", ("tracker", "--table", "events", *where)),
                            ("builds", ("tracker", "--table", "builds", *where)),
                            ("logs", ("logs", "--database", "app", "--table", "logs", "--filter",
                                      json.dumps({"owner": HELD_OWNER}))),
                            ("carts", ("cache", "--match", f"cart:{HELD_OWNER}:*"))):
            self.command("legal-hold", *(("add", name, "--url", *words) if is_adding else ("release", name)),
                         "--note", "a dispute")
        self.model.has_holds = is_adding

    def catch_up(self, name, night):
        """The run that was missed follows at once, while the clock still shows that night."""
        del self.model.halted[name]
        wait_for("the missed run", lambda: self.listed()[name]["last_run"]["status"] == "done")
        self.check_run(name, self.listed()[name], moment_of(night), True)

    def intervene(self, night):
        model = self.model
        if night in (HOLD, RELEASE):
            self.change_holds(night == HOLD)
        if night == KILL:
            self.stop()
            self.start("erase.archived@3=kill")
        if night == EDIT:
            self.write_policies("5d")
            wait_for("the edit", lambda: self.listed()["events"]["text"]["older_than"]["age"] == "5d")
            model.halted["events"], model.default_days = "waiting", 5
        if night == APPROVE:
            self.command("policy", "approve", "events", "--yes")
            self.catch_up("events", night - 1)
        if night == ROLL_BACK:
            self.command("rollback", self.listed()["sessions"]["last_run"]["operation"], "--yes")
            model.items["sessions"] |= model.last_deleted["sessions"]
            model.halted["sessions"] = "suspended"
        if night == RESUME:
            self.command("policy", "resume", "sessions")
            self.catch_up("sessions", night - 1)

    # The nights

    def has_run(self, night, now):
        """A run that was killed while planning keeps its due time, and stands for those that were missed since."""
        def is_over(name, policy):
            run = policy["last_run"]
            at = run and run["ended_at" if night == RETURN else "due_at"]
            return policy["state"] == "suspended" or (
                at and datetime.datetime.fromisoformat(at) > now - DAY / 2
                and run["status"] not in ("queued", "planning", "running")
                and (night != RETURN or name == "broken"
                     or self.places[name].ids().isdisjoint(item.id for item in self.model.due(name, now)[0])))
        policies = self.listed()
        return policies and all(itertools.starmap(is_over, policies.items()))

    def check_run(self, name, policy, now, is_only_run):
        """Brings the model forward."""
        run, (due, held) = policy["last_run"], self.model.due(name, now)
        assert policy["state"] == self.model.halted.get(name, "active"), policy
        if name not in self.model.halted:
            assert run["status"] in ("done", "nothing_due"), run
            if is_only_run:
                assert run["held"] == len(held), (len(held), run)
                assert run["items"] == len(due) * self.places[name].rows_each, (len(due), run)
            if is_only_run and due and name != "builds":
                assert datetime.datetime.fromisoformat(run["oldest_overdue"]) == min(due).at, (min(due), run)
            self.model.items[name] -= due
            self.model.last_deleted[name] = due

    def run_policies(self, night, now):
        turns = itertools.count()
        wait_for("the runs", lambda: self.has_run(night, now) or self.work_by_night(now, next(turns)), WAIT_S)
        policies = self.listed()
        assert policies["broken"]["last_run"]["status"] == "failed", policies["broken"]
        for name in self.places:
            self.check_run(name, policies[name], now, night != RETURN)

    def die(self, now):
        """Each policy has deleted some of what was due."""
        assert self.daemon.wait(WAIT_S) == -signal.SIGKILL
        left = 0
        for name, place in self.places.items():
            due, there = self.model.due(name, now)[0], place.ids()
            self.model.items[name] -= {item for item in due if item.id not in there}
            left += sum(item.id in there for item in due)
        assert left > 0

    def night(self, night):
        now = moment_of(night)
        self.work_by_day(now, 25)
        self.intervene(night)
        self.clock.set(now)
        if night == RETURN:
            self.start()
        if night == KILL:
            self.die(now)
        elif not KILL < night < RETURN:
            self.run_policies(night, now)
        for name, place in self.places.items():
            wanted, found = {item.id for item in self.model.items[name]}, place.ids()
            assert found == wanted, f"{name}: lost {sorted(wanted - found)}, left {sorted(found - wanted)}"

    def check_history(self):
        """Each due time has run once, and those of the nights away not at all."""
        runs = self.command("policy", "runs", "--limit", 0)["runs"]
        for name in "orders", "builds", "logs", "carts", "broken":
            nights = collections.Counter((datetime.date.fromisoformat(run["due_at"][:10]) - FIRST_NIGHT.date()).days
                                         for run in runs if run["policy"] == name)
            assert max(nights.pop(KILL, 0), nights.pop(RETURN, 0)) == 1, (name, nights)
            assert nights == {night: 1 for night in range(NIGHTS) if not KILL <= night <= RETURN}, (name, nights)

    def run(self):
        for back in range(35, 0, -1):
            self.work_by_day(moment_of(-back), 8)
        self.clock.set(FIRST_NIGHT - DAY / 2)
        self.start()
        try:
            for night in range(NIGHTS):
                self.night(night)
            self.check_history()
            self.stop()
        except AssertionError:
            lines = [line for line in self.log.read_text().splitlines() if " request " not in line]
            runs = [policy["last_run"] for policy in self.listed().values()] if self.daemon.poll() is None else []
            print(f"FAIL night {night}", *lines[-30:], *({**run, "text": None} for run in runs if run), sep="\n")
            raise
        finally:
            self.daemon.kill()


def main():
    skip_suite_if(why_missing(), f"{NIGHTS} nights", NIGHTS)
    with scratch_folder() as folder, contextlib.ExitStack() as stack:
        servers = start_servers(pathlib.Path(folder), stack)
        Nights(DROVER, pathlib.Path(folder), servers).run()
    return finish(passed=NIGHTS)


if __name__ == "__main__":
    sys.exit(main())
