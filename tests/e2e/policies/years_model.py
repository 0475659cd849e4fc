# SPDX-License-Identifier: Apache-2.0
"""The model of test_three_years.py: rows, runs, totals and alerts, from the policies' meaning alone."""
import collections
import dataclasses
import datetime

AGE_DAYS, HELD_OWNER = 3, 3
EVERY_DAY = (0, 1, 2, 3, 4, 5, 6)  # as in cron, where 0 is Sunday


@dataclasses.dataclass(frozen=True)
class Policy:
    table: str
    action: str
    week_days: tuple
    keys: dict


POLICIES = {
    "old-sessions": Policy("sessions", "deleted", EVERY_DAY, {}),
    "old-orders": Policy("orders", "deleted", (1, 3, 5), {"with_children": True}),
    "hide-addresses": Policy("visits", "masked", (2, 6), {"mask": {"detail": "null"}}),
    "close-tickets": Policy("tickets", "updated", (0, 4), {"set": ["detail = NULL"], "where": "detail IS NOT NULL"}),
}
TABLES = [*(policy.table for policy in POLICIES.values()), "lines"]

Row = collections.namedtuple("Row", "table id day owner")  # the owner of a line is its order


@dataclasses.dataclass
class Run:
    day: datetime.date
    policy: str  # None for an erasure
    table: str
    action: str
    rows: set
    put_back: set = dataclasses.field(default_factory=set)
    is_rolled_back: bool = False


class Model:
    def __init__(self):
        self.rows = set()  # those that are neither deleted nor changed
        self.runs = []
        self.has_hold = False
        self.suspended, self.failed = set(), set()
        self.first_missed = {}  # the day of each policy's first due time since its last success
        self.firing = set()

    def with_lines(self, rows):
        orders = {row.id for row in rows if row.table == "orders"}
        return rows | {row for row in self.rows if row.table == "lines" and row.owner in orders}

    def is_held(self, row):
        return self.has_hold and row.table == "orders" and row.owner == HELD_OWNER

    def record(self, run):
        self.rows -= run.rows
        if run.rows:
            self.runs.append(run)

    def run_policy(self, name, day):
        """Rows are written at noon, and policies run at night."""
        policy = POLICIES[name]
        due = {row for row in self.rows
               if row.table == policy.table and (day - row.day).days > AGE_DAYS and not self.is_held(row)}
        self.record(Run(day, name, policy.table, policy.action, self.with_lines(due)))
        self.failed.discard(name)
        self.first_missed.pop(name, None)

    def run_night(self, day, has_store):
        """Returns the policies that were started."""
        scheduled = {name for name, policy in POLICIES.items() if day.isoweekday() % 7 in policy.week_days}
        for name in scheduled:
            self.first_missed.setdefault(name, day)
        started = scheduled - self.suspended
        for name in sorted(started):
            if has_store:
                self.run_policy(name, day)
            else:
                self.failed.add(name)
        return started

    def put_back(self, run, rows):
        run.put_back |= rows
        self.rows |= rows
        self.suspended.add(run.policy)

    def take_alerts(self, day):
        """What a check in the morning sends. A policy is silent a day after the first due time that it has missed."""
        silent = [name for name, missed in self.first_missed.items() if missed < day]
        causes = {"failed_policies": self.failed, "suspended_policies": self.suspended, "silent_policies": silent}
        earlier, self.firing = self.firing, {alert for alert, policies in causes.items() if policies}
        return sorted([*((alert, "firing") for alert in self.firing),
                       *((alert, "resolved") for alert in earlier - self.firing)])

    def runs_of(self, period=None, policy=None):
        return [run for run in self.runs
                if (not period or period[0] <= run.day <= period[1]) and policy in (None, run.policy)]

    def totals(self, period=None, policy=None, table=None):
        """Counts by (table, action, "items" or "put_back"). What is put back counts on the day on which it went."""
        return collections.Counter((row.table, run.action, what) for run in self.runs_of(period, policy)
                                   for what, rows in (("items", run.rows), ("put_back", run.put_back))
                                   for row in rows if table in (None, row.table))
