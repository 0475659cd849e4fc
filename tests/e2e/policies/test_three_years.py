#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""An installation stays truthful and small with age: test_three_years.py [BUILD] [--long]

Two cron lines run four policies on SQLite and send alerts, night after night on a false clock. Now and then there is a
rollback, a restore, a kill, a missing store, a daemon, an erasure or a legal hold. Rows, archives, alerts and totals
must equal those of years_model.py, and the data folder must stop growing (years_disk.py).

--long plays 1,096 nights with the default ages; otherwise nine weeks have short ones. SEED=N draws other events."""
import collections
import contextlib
import datetime
import http.server
import itertools
import json
import os
import pathlib
import random
import re
import sqlite3
import sys
import threading
import time

import paths  # noqa: F401
import years_disk
from fake_clock import Clock
from harness import (DONE, IS_LONG, KILLED, REFUSED, STORE, UNHEALTHY, Failed, ask, ask_json, attempt, finish,
                     must, reserve_port, run_drover, same, scratch_folder, serving, until)
from subject_maps import review
from years_model import AGE_DAYS, HELD_OWNER, POLICIES, TABLES, Model, Row, Run

SEED = int(os.environ.get("SEED", "1"))
DAY, FIRST_DAY = datetime.timedelta(days=1), datetime.date(2023, 1, 1)
NIGHT, MORNING, NOON = datetime.time(3, 20), datetime.time(6), datetime.time(12)
NIGHTS, ARCHIVE_DAYS, RECORD_DAYS, HOLD_DAYS, QUIET_DAYS_MAX = (1096, 30, 400, 45, 14) if IS_LONG else (63, 4, 7, 14, 0)
WINDOW = 120 if IS_LONG else 14  # the nights over which disk use is compared
HOLDS_BEGIN = range(20, NIGHTS - HOLD_DAYS - WINDOW // 2, 250)
KILLS_IN_A_RUN = ["policy.claimed", "policy.stored", "policy.tied", "archive.put.synced", "erase.after", "worker.saved"]
KILLS_IN_A_CLEANUP = ["queue.summaries.uncommitted", "archive.expired", "queue.prune.uncommitted"]


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.heard.append((body["alert"], body["state"]))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass


def month_of(day):
    first = day.replace(day=1)
    return first, (first + 31 * DAY).replace(day=1) - DAY


def by_action(totals):
    sums = collections.Counter()
    for (_, action, what), count in totals.items():
        sums[action, what] += count
    return dict(sums)


def read_actions(answer):
    return {(action, what): count for action, counts in answer["actions"].items()
            for what, count in counts.items() if count}


class Application:
    """Its tables are alike. A mask or an update empties `detail`, and the application removes such rows."""

    def __init__(self, path, model, dice):
        self.path, self.model, self.dice, self.ids = path, model, dice, itertools.count(1)
        for table in TABLES:
            owner = "INTEGER NOT NULL REFERENCES orders (id)" if table == "lines" else "INTEGER"
            self.sql(f"CREATE TABLE {table} (id INTEGER PRIMARY KEY, at TEXT, owner {owner}, detail TEXT)")
        self.sql("CREATE INDEX lines_of_order ON lines (owner)")

    def sql(self, statement, *values):
        with contextlib.closing(sqlite3.connect(self.path, timeout=60)) as database, database:
            return database.execute(statement, values).fetchall()

    def add(self, table, day, owner):
        row = Row(table, next(self.ids), day, owner)
        self.sql(f"INSERT INTO {table} VALUES (?, ?, ?, ?)", row.id, f"{day} {NOON}", owner, f"{row.id}@example.com")
        self.model.rows.add(row)
        return row

    def work(self, day):
        for policy in POLICIES.values():
            self.sql(f"DELETE FROM {policy.table} WHERE detail IS NULL AND at < ?", str(day - 30 * DAY))
            for _ in range(self.dice.randint(2, 5)):
                row = self.add(policy.table, day, self.dice.randrange(5))
                for _ in range(self.dice.randrange(3) if policy.table == "orders" else 0):
                    self.add("lines", day, row.id)

    def check(self):
        found = self.sql(" UNION ".join(f"SELECT id FROM {table} WHERE detail IS NOT NULL" for table in TABLES))
        same({id for [id] in found}, {row.id for row in self.model.rows}, "rows")


class Installation:
    def __init__(self, folder, receiver):
        self.folder, self.data, self.receiver = folder, folder / "data", receiver
        self.clock, self.dice, self.model = Clock(folder), random.Random(SEED), Model()
        self.application = Application(folder / "app.db", self.model, self.dice)
        self.day, self.daemon, self.has_store = FIRST_DAY - DAY, None, True
        self.archives = {}  # by folder: the day on which it appeared, and its table
        self.sizes, self.kills, self.hold_day = [], collections.Counter(), None
        self.alerts = collections.Counter()
        self.data.mkdir()
        self.write_files()

    def write_files(self):
        store = f"sqlite:{self.application.path}"
        config = {"stores": {"app": store}, "alerts": {"webhook": f"http://127.0.0.1:{self.receiver.server_port}"}}
        ages = {"maintenance": {"ages": {"queue": f"{RECORD_DAYS}d", "state": f"{RECORD_DAYS}d"}}}
        defaults = {"store": "app", "older_than": {"column": "at", "age": f"{AGE_DAYS}d", "timezone": "UTC"},
                    "allow_scan": True, "archive_days": ARCHIVE_DAYS, "approve_above": 1000}
        policies = {name: {"table": policy.table, "schedule": f"15 3 * * {','.join(map(str, policy.week_days))}",
                           **policy.keys} for name, policy in POLICIES.items()}
        places = {"sessions": {"store": "app", "find": {"detail": "email"}}}
        files = {"data/drover.json": config if IS_LONG else config | ages,
                 "daemon.json": config | ages,  # or a daemon would keep records for only a week
                 "data/policies.json": {"defaults": defaults, "policies": policies},
                 "data/subject-map.json": {"version": 3, "identities": ["email"], "places": places}}
        for name, content in files.items():
            (self.folder / name).write_text(json.dumps(content))
        review(self.data, self.data / "subject-map.json")

    def drover(self, *words, **how):
        return run_drover(self.data, *words, **how)

    def ask(self, *words):
        return json.loads(self.drover(*words, "--json").stdout)

    def set_clock(self, moment):
        self.clock.set(datetime.datetime.combine(self.day, moment))

    @contextlib.contextmanager
    def with_daemon(self):
        with serving("--data", self.data, "--config", self.folder / "daemon.json") as self.daemon:
            yield
        self.daemon = None

    # A night

    def has_daemon_run(self, names):
        runs = {policy["name"]: policy["last_run"] for policy in ask_json(self.daemon.port, "/policies")["policies"]}
        return all(runs[name] and (runs[name]["ended_at"] or "").startswith(str(self.day)) for name in names)

    def run_policies(self, kill):
        started = self.model.run_night(self.day, self.has_store)
        line = "policy", "run", "--due", "--quiet"
        if self.daemon:
            until(lambda: self.has_daemon_run(started), 30, what="the daemon's runs")
        if kill:
            self.kills[kill] += self.drover(*line, fault=f"{kill}=kill", code=(DONE, KILLED)).returncode == KILLED
            self.clock.set(datetime.datetime.combine(self.day, NIGHT) + datetime.timedelta(minutes=5))
        if not self.has_store:
            self.drover(*line, code=STORE)
        else:
            self.drover(*line, code=REFUSED if self.model.suspended else DONE)

    def check_alerts(self):
        expected = self.model.take_alerts(self.day)
        said = self.drover("alerts", "check", code=(DONE, UNHEALTHY)).stdout
        heard, self.receiver.heard = self.receiver.heard, []
        self.alerts.update(alert for alert, state in heard if state == "resolved")
        same(sorted(heard), expected, f"alerts {[line for line in said.splitlines() if not line.startswith('ok')]}")

    def check_archives(self):
        """An archive lasts until its date, and at most a night longer, unless it may have held rows."""
        found = {}
        for path in self.data.glob("archive/op-*"):
            found[path] = self.archives.get(path) or (self.day, self.table_of_archive(path))
        self.archives = found
        for path, (day, table) in found.items():
            may_be_held = self.model.has_hold and table == "orders"
            must((self.day - day).days <= ARCHIVE_DAYS + 1 or may_be_held, f"{path} of {day} is still there")
        for run in self.model.runs_of((self.day - (ARCHIVE_DAYS - 1) * DAY, self.day)) + self.held_runs():
            is_needed = run.policy and not run.is_rolled_back
            must(not is_needed or (run.day, run.table) in found.values(), f"{run} has lost its archive")
        return True

    @staticmethod
    def table_of_archive(path):
        """The folder of an erasure has only its key."""
        manifest = path / "manifest.json"
        return manifest.exists() and json.loads(manifest.read_text())["target"].removeprefix("main.")

    def held_runs(self):
        """Those whose archives were there when the hold began, and have its rows."""
        if not self.model.has_hold:
            return []
        runs = self.model.runs_of((self.hold_day - (ARCHIVE_DAYS - 1) * DAY, self.hold_day))
        return [run for run in runs if any(map(self.model.is_held, run.rows))]

    def night(self, kill=None, has_daemon=False):
        """From one noon to the next. A daemon starts anew each night, because its timers ignore the false clock."""
        if self.has_store:
            self.application.work(self.day)
            self.change_hold()
        self.day += DAY
        self.set_clock(NIGHT)
        with self.with_daemon() if has_daemon else contextlib.nullcontext():
            self.run_policies(kill)
            until(self.check_archives, 20 * has_daemon, what="the archives", ignoring=(Failed, OSError))
        self.set_clock(MORNING)
        self.check_alerts()
        self.sizes.append(years_disk.measure(self.data))
        self.set_clock(NOON)
        if self.has_store:
            self.application.check()
        if self.day == month_of(self.day)[1]:
            self.check_totals([month_of(self.day), month_of(self.dice.choice(self.model.runs).day)])

    # Totals

    def check_sums(self, answer, expected, what):
        found = {(line["table"].removeprefix("main."), line["action"], count): line[count]
                 for line in answer["tables"] for count in ("items", "put_back") if line[count]}
        same(sorted(found.items()), sorted(expected.items()), what)
        same(read_actions(answer), by_action(expected), what)
        same(answer["complete_from"], None, what)

    def check_filter(self, period, **names):
        expected = self.model.totals(period, **names)
        if names and not self.model.totals(**names):
            return  # a name without any operation is refused
        query = names | ({"since": period[0], "until": period[1]} if period else {})
        words = [f"--{name}={value}" for name, value in query.items()]
        self.check_sums(self.ask("status", "--totals", *words), expected, f"status --totals {words}")
        path = "/history?" + "&".join(f"{name}={value}" for name, value in query.items())
        self.check_sums(ask_json(self.daemon.port, path), expected, path)

    def check_report(self, period):
        report = self.ask("policy", "report", "--from", period[0], "--to", period[1])
        entries = {entry["name"]: entry for entry in report["policies"]}
        whole = collections.Counter()
        for name in POLICIES:
            expected = self.model.totals(period, name)
            whole += expected
            same(read_actions(entries[name]), by_action(expected), f"the report of {name} from {period[0]}")
            items = sum(len(run.rows) for run in self.model.runs_of(period, name) if not run.is_rolled_back)
            same(entries[name]["items"], items, f"the report's items of {name} from {period[0]}")
        same(read_actions(report["totals"]), by_action(whole), f"the report from {period[0]}")

    def check_metrics(self):
        def read():
            lines = re.findall(r'(?m)^drover_(changed|put_back)_items\{action="(\w+)"\} (\d+)',
                               ask(self.daemon.port, "GET", "/metrics")[1])
            return {(action, what.replace("changed", "items")): int(count)
                    for what, action, count in lines if count != "0"}
        same(read(), by_action(self.model.totals()), "/metrics")

    def check_totals(self, months):
        """A daemon that runs for a moment at noon has nothing to do but to answer."""
        with self.with_daemon():
            self.check_metrics()
            self.check_filter(None)
            for month in months:
                self.check_filter(month)
                self.check_report(month)
                for table in TABLES:
                    self.check_filter(month, table=table)
                for name in POLICIES:
                    self.check_filter(month, policy=name)

    # Events. Each begins and ends at noon.

    def change_hold(self):
        night = (self.day - FIRST_DAY).days
        is_wanted = any(0 <= night - begin < HOLD_DAYS for begin in HOLDS_BEGIN)
        if is_wanted and not self.model.has_hold:
            self.hold_day = self.day
            self.drover("legal-hold", "add", f"case-{self.day}", "--url", "app", "--table", "orders", "--where",
                        f"owner = {HELD_OWNER}", "--note", "a dispute")
        if self.model.has_hold and not is_wanted:
            self.drover("legal-hold", "release", f"case-{self.hold_day}", "--note", "settled", "--yes")
        self.model.has_hold = is_wanted

    def choose_run(self, *actions):
        """Waits for a night on which a policy with such an action has done something."""
        name = self.dice.choice([name for name, policy in POLICIES.items() if policy.action in actions])
        self.night()
        while not (runs := self.model.runs_of((self.day, self.day), name)):
            self.night()
        [shown] = self.ask("policy", "runs", name, "--limit", 1)["runs"]
        return runs[0], shown["operation"]

    def resume_later(self, name):
        """The next cron line runs the policy if it has missed a night."""
        for _ in range(self.dice.randint(1, 3)):
            self.night()
        self.drover("policy", "resume", name, "--yes")
        self.model.suspended.remove(name)
        if name in self.model.first_missed:
            self.set_clock(datetime.time(11))
            self.drover("policy", "run", "--due", "--quiet")
            self.model.run_policy(name, self.day)
            self.check_archives()

    def roll_back(self):
        run, number = self.choose_run("deleted", "masked", "updated")
        self.drover("rollback", number, "--yes")
        self.model.put_back(run, run.rows)
        run.is_rolled_back = True
        self.resume_later(run.policy)

    def restore(self):
        run, number = self.choose_run("deleted")
        root = min(row for row in run.rows if row.table == run.table)
        self.drover("restore", number, f"id={root.id}", "--yes")
        self.model.put_back(run, {root} | {row for row in run.rows if row.table == "lines" and row.owner == root.id})
        self.resume_later(run.policy)

    def kill_runs(self):
        for point in self.dice.sample(KILLS_IN_A_RUN, 3):
            self.night(point)

    def kill_cleanups(self):
        """Not every night has something to remove."""
        for point in KILLS_IN_A_CLEANUP:
            self.night(point)
            while not self.kills[point] and len(self.sizes) < NIGHTS:
                self.night(point)

    def lose_the_store(self):
        away = self.application.path.rename(self.folder / "away.db")
        self.has_store = False
        for _ in range(self.dice.randint(1, 3)):
            self.night()
        away.rename(self.application.path)
        self.has_store = True
        self.night()

    def serve(self):
        for _ in range(3):
            self.night(has_daemon=True)

    def erase(self):
        row = max(row for row in self.model.rows if row.table == "sessions")
        self.drover("subject", "erase", "--map", self.data / "subject-map.json", f"email={row.id}@example.com",
                    "--archive-days", ARCHIVE_DAYS, "--yes")
        self.model.record(Run(self.day, None, "sessions", "deleted", {row}))
        self.check_archives()
        self.night()

    def events(self):
        """Every kind comes once before any comes again."""
        kinds = [self.roll_back, self.restore, self.kill_runs, self.kill_cleanups, self.lose_the_store, self.serve,
                 self.erase]
        while True:
            yield from self.dice.sample(kinds, len(kinds))

    def play(self):
        self.set_clock(NOON)
        self.drover("policy", "run", "--due", "--quiet")
        events, next_event = self.events(), 12
        while (night := len(self.sizes)) < NIGHTS:
            event = next(events) if next_event <= night < NIGHTS - 10 else self.night
            try:
                event()
            except Exception as failure:
                raise Failed(f"SEED={SEED}, {event.__name__} on {self.day}: {failure}") from failure
            if event != self.night:
                next_event = len(self.sizes) + self.dice.randint(0, QUIET_DAYS_MAX)


def every_night_equals_the_model(installation):
    installation.play()
    print(f"{len(installation.sizes)} nights, {len(installation.model.runs)} runs, kills {dict(installation.kills)}")
    same([point for point in KILLS_IN_A_CLEANUP if not installation.kills[point]], [], "fault points not reached")
    print(f"resolved alerts {dict(installation.alerts)}")
    same(set(installation.alerts), {"failed_policies", "silent_policies", "suspended_policies"}, "alerts that were met")


def totals_outlast_the_records(installation):
    installation.check_totals(sorted({month_of(run.day) for run in installation.model.runs}))
    pruned = installation.ask("status", "--totals", "--until", installation.day - (RECORD_DAYS + HOLD_DAYS) * DAY)
    must(pruned["tables"], "nothing is old enough")
    for line in pruned["tables"]:
        same(line["pruned_operations"], line["operations"], f"pruned operations of {line['table']}")


def the_data_folder_stops_growing(installation):
    unexpected = []
    settled = RECORD_DAYS + (ARCHIVE_DAYS if IS_LONG else 0) + RECORD_DAYS + 7
    for part, unit, size, growth in years_disk.find_growth(installation.sizes, settled, WINDOW):
        print(f"{part}: {size} {unit}, and {growth:.1f} more each night")
        if not years_disk.is_expected(part, size, len(POLICIES)):
            unexpected.append(f"{part} ({unit})")
    same(unexpected, [], "parts that keep growing")


def main():
    os.environ["TZ"] = "UTC"
    time.tzset()
    with scratch_folder() as folder, http.server.HTTPServer(("127.0.0.1", reserve_port()), Receiver) as receiver:
        receiver.heard = []
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        installation = Installation(pathlib.Path(folder), receiver)
        attempt("every_night_equals_the_model", every_night_equals_the_model, installation)
        if len(installation.sizes) >= NIGHTS:
            for check in totals_outlast_the_records, the_data_folder_stops_growing:
                attempt(check.__name__, check, installation)
    return finish()


if __name__ == "__main__":
    sys.exit(main())
