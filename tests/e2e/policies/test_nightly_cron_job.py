#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_policies_over_weeks long
"""A week in production: test_nightly_cron_job.py [BUILD] [STORE...]

The same cron line runs on seven nights while an application writes. Every night drover must exit with 0 and leave
exactly what the store's own DELETE leaves. libfaketime moves the clock of drover and of the SQL servers.
"""
import datetime
import json
import pathlib
import subprocess
import sys
import tempfile
import time
import zoneinfo

import paths  # noqa: F401
from week_stores import KEEP, STORES, Table
from fake_clock import Clock
from harness import DROVER, INPUT, IS_LONG, NAMES, finish, in_processes, installed, scratch_folder, truth

# Zone and first night. Los Angeles changes its clocks on 9 March and 2 November 2031.
WEEKS = [("America/Los_Angeles", "2031-03-06"), ("UTC", "2031-03-27"), ("Asia/Kolkata", "2031-06-27"),
         ("America/Los_Angeles", "2031-10-30")]
BRIEF = ("mysql", "pgbouncer")  # get all weeks only with --long
DAY = datetime.timedelta(days=1)
RUN_SECONDS_MAX = 240

# A filter of a `purge` job, and the ids it must leave or the column that its refusal must name.
FILTERS = [({"n": {"lt": "10"}}, [3]), ({"n": {"lt": "8.5"}}, [2, 3]), ({"n": {"ne": "9"}, "id": {"lt": 3}}, [2, 3]),
           ({"code": {"in": [1, "10"]}}, [2]), ({"at": {"lt": "2020-01-02"}}, [2, 3]), ({"n": "7"}, [1, 2, 3]),
           ({"n": {"lt": "2023-11-14"}}, "n"), ({"n": {"lt": "99999999999999999999"}}, "n"),
           ({"code": {"lt": 9}}, "code"), ({"at": {"lt": 1700000000}}, "at")]


def day_before(night):
    """An event every half hour, none within 15 minutes of the time at which the job runs."""
    # Counted in UTC, because no application writes a local time that the change to summer time skips.
    end = night.astimezone(datetime.timezone.utc)
    return [(end - datetime.timedelta(minutes=15 + 30 * n)).astimezone(night.tzinfo) for n in range(48)]


class Production:
    def __init__(self, drover, name, folder):
        self.drover, self.name, self.folder = drover, name, folder
        self.clock = Clock(folder)
        self.store = STORES[name](folder)

    def check(self, what, is_true, detail):
        truth(f"{self.name}, {what}:", is_true, str(detail)[-1500:])

    def run(self, words, application=lambda turn: None):
        """Runs drover, and the application for as long as that takes. Returns the exit code and the output."""
        limit = time.monotonic() + RUN_SECONDS_MAX
        with tempfile.TemporaryFile("w+") as out:
            process = subprocess.Popen([self.drover, *words, "--yes", "--data", self.folder / "data"],
                                       stdin=subprocess.DEVNULL, stdout=out, stderr=out)
            try:
                turn = 0
                while process.poll() is None and time.monotonic() < limit:
                    application(turn)
                    turn += 1
                    time.sleep(0.01 + turn / 2000)  # a slow machine must not write enough to trip the drift guard
            finally:
                process.kill()
                process.wait()
            out.seek(0)
            return process.returncode, out.read()

    def night(self, now):
        store = self.store

        def application(turn):
            store.record([now - datetime.timedelta(minutes=15)])
            store.record_racing([now - KEEP - 2 * DAY])
            store.touch(now, turn)

        self.clock.set(now)
        store.record(day_before(now))
        store.record_racing([now - KEEP + datetime.timedelta(seconds=n) for n in range(-5, 25)])
        store.remember_racing()
        due = store.racing_due(now)
        code, output = self.run(store.cron_line(now), application)
        self.check(f"{now}: exit code {code}", code == 0, output)
        before = store.content(True)
        store.delete_from_twin(now)
        wanted = store.content(True)
        self.check(f"{now}: some items are due and some are not", wanted and wanted < before, len(wanted))
        difference = store.content(False) ^ wanted
        self.check(f"{now}: no difference to the store's own DELETE", not difference, sorted(difference))
        left = store.racing()
        self.check(f"{now}: what was due before the run is gone", not due & left, due & left)
        lost = store.racing_valid(now) - left
        self.check(f"{now}: what is valid after the run is kept", not lost, lost)

    def week(self, zone, first_day):
        first = datetime.datetime.fromisoformat(f"{first_day}T03:40").replace(tzinfo=zoneinfo.ZoneInfo(zone))
        self.store.begin_week(zone)
        for back in range(1, 6):
            self.store.record(day_before(first - back * DAY))
        for n in range(7):
            self.night(first + n * DAY)
        self.store.forget_racing()
        code, output = self.run(self.store.cron_line(first + 6 * DAY))
        self.check(f"{zone}: nothing due", code == 0 and self.store.content(False) == self.store.content(True), output)

    def filter_types(self):
        store, job = self.store, self.folder / "job.json"
        store.query(f"CREATE TABLE typed (id INT PRIMARY KEY, n INT, code VARCHAR(9), at {store.time_type})")
        server_only = [] if self.name == "sqlite" else [({"at": {"lt": "last week"}}, "at")]
        for selection, wanted in FILTERS + server_only:
            store.query("DELETE FROM typed")
            store.query("INSERT INTO typed VALUES (1, 1, '1', '2020-01-01'), (2, 9, '9', '2020-01-09'),"
                        " (3, 10, '10', '2020-01-10')")
            job.write_text(json.dumps({"kind": "purge", "store": store.url, "database": store.database,
                                       "collection": "typed", "filter": selection, "allow_scan": True}))
            code, output = self.run(["run", job])
            left = [int(row[0]) for row in store.query("SELECT id FROM typed ORDER BY id")]
            if isinstance(wanted, str):
                self.check(selection, code == INPUT and f'"{wanted}"' in output and len(left) == 3, output)
            else:
                self.check(selection, code == 0 and left == wanted, f"{output} left {left}")


def run_store(name):
    with scratch_folder() as folder:
        production = Production(DROVER, name, pathlib.Path(folder))
        try:
            for zone, first_day in WEEKS[:1] if name in BRIEF and not IS_LONG else WEEKS:
                production.week(zone, first_day)
            if isinstance(production.store, Table):
                production.filter_types()
        finally:
            production.store.stop()


def main():
    names = [name for name in NAMES or STORES if not hasattr(STORES[name], "kind") or installed([STORES[name].kind])]
    # A process for each store, because each has its own clock in its environment.
    in_processes(run_store, names, max(len(names), 1))
    return finish()


if __name__ == "__main__":
    sys.exit(main())
