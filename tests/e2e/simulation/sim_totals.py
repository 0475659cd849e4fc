# SPDX-License-Identifier: Apache-2.0
"""The judge of the totals by table and action, which outlast the records of operations. Part of invariant 5."""
import collections

from harness import DONE, NOT_FOUND
from sim_application import POLICY
from sim_jobs import Erasure, Mask, PolicyRun
from sim_reports import table_of


def sum_of(operation, change):
    """The table and the action under which a change is counted."""
    if change.after is None:
        return change.key[0], "deleted"
    return change.key[0], "masked" if isinstance(operation.job, (Mask, Erasure)) else "updated"


class Expected:
    """The least and the most of each count, by (table, action, "items" or "put_back"). They differ only where an undo
    has found a row in place, or has fired a trigger. `unknown` has the tables whose counts the model cannot know."""

    def __init__(self, model, query, places):
        self.least, self.most, self.unknown = collections.Counter(), collections.Counter(), set()
        self.query, self.places, self.today = query, places, model.now().date()
        is_restoring = {each.source for each in model.operations  # a stop may fail to count a restore's last batch
                        if each.source and (each.is_unfinished() or each.last_status == "stopped")}
        # A rollback counts anew, and leaves out a restored row whose person has been erased since.
        self.recounted = {(each.source, key) for each in model.operations
                          if each.source and each.source.is_rolling_back and model.erasures() for key in each.scope}
        # For a known fault: the restored rows that a later operation has changed, and how many each count has.
        self.taken_again = {(each.source, change.key) for number, each in enumerate(model.operations)
                            if each.source and each.source.is_rolling_back
                            for later in model.operations[number + 1:] if later.job
                            for change in later.changes if change.key in each.scope}
        self.forgotten = collections.Counter()
        for operation in model.operations:
            if operation.job:
                self.add(operation, operation.is_unfinished() or operation in is_restoring)

    def has_day(self, day):
        return self.query.get("since", day) <= day <= self.query.get("until", day)

    def has_table(self, table):
        return self.query.get("table", table) == table and not ("store" in self.query and table in self.places)

    def add(self, operation, is_at_work):
        days = {self.has_day(day) for day in operation.work_days}
        if not operation.is_rolling_back and operation.status in ("queued", "running", "paused", "blocked"):
            days.add(self.has_day(self.today))
        if days == {False} or ("policy" in self.query and not isinstance(operation.job, PolicyRun)):
            return
        if is_at_work or not operation.is_exact or len(days) > 1:
            self.unknown |= {change.key[0] for change in operation.changes}
        for change in operation.counted_changes():
            if self.has_table(change.key[0]):
                items, put_back = ((*sum_of(operation, change), count) for count in ("items", "put_back"))
                may_be_missed = change.has_new_stamp or (operation, change.key) in self.recounted
                self.least.update({items: 1, put_back: int(change.is_undone and not may_be_missed)})
                self.most.update({items: 1, put_back: int(change.is_undone or change.was_in_place)})
                self.forgotten[put_back] += change.is_undone and (operation, change.key) in self.taken_again


def read_totals(history, query):
    """Returns the command's words and its lines. A name that no operation has is refused."""
    words = "status", "--totals", *(f"--{name}={value}" for name, value in query.items())
    lines = history.reports.ask(*words, codes=(DONE, NOT_FOUND)).get("tables", [])
    if history.terminal.has_daemon():
        path = "/history?" + "&".join(f"{name}={value}" for name, value in query.items())
        if (served := history.terminal.get(path).get("tables", [])) != lines:
            history.reports.fail(words, 5, "the totals differ over HTTP", f"{served}, not {lines}")
    return words, lines


def check_query(history, query):
    expected = Expected(history.model, query, history.reports.places)
    words, lines = read_totals(history, query)
    found = collections.Counter()
    for line in lines:
        table = table_of(line["table"])
        found.update({(table, line["action"], count): line[count] for count in ("items", "put_back")})
        if line["estimated"]:
            expected.unknown.add(table)
            history.met.add("a total is only an estimate")
        if line["pruned_operations"] and table not in expected.unknown:
            history.met.add("totals are judged after records are pruned")
    for key in sorted(found.keys() | expected.most.keys()):
        if key[0] not in expected.unknown and not expected.least[key] <= found[key] <= expected.most[key]:
            name = "the totals are wrong" if key[2] == "items" else "the totals of what is put back are wrong"
            if 0 < expected.least[key] - found[key] <= expected.forgotten[key]:
                name = "a rollback forgets the restore of a row that was deleted again"
            detail = f"{key} is {found[key]}, not {expected.least[key]} to {expected.most[key]}"
            history.reports.fail(words, 5, name, detail)


def check_totals(history):
    """Without a filter, and with each kind of filter."""
    changes = [change for operation in history.model.operations for change in operation.changes]
    if not changes:
        return
    day = max(day for operation in history.model.operations for day in operation.work_days)
    first_day = min(history.model.operations[0].work_days)
    table = changes[len(history.terminal.script) % len(changes)].key[0]
    if table in history.reports.places:
        table = "orders"
    for query in {}, {"table": table}, {"policy": POLICY}, {"since": day}, {"store": "app", "until": first_day}:
        check_query(history, query)
