# SPDX-License-Identifier: Apache-2.0
"""The model of one operation: which rows it may change, which it must, and which it has changed.

A kill leaves an operation at any point, so the model does not predict the rows after a command. It looks at each row
that has changed, and asks whether the operation's stages can explain it. What they explain is added to `changes`.
Only when drover says "done" must everything in `pending` have happened."""
import dataclasses
import itertools

from sim_rows import matches

sequence = itertools.count()


@dataclasses.dataclass
class Change:
    key: tuple
    stage: object
    before: dict
    after: dict  # None if the row was deleted
    is_doubtful: bool = False  # perhaps it is archived without having happened, or a failover has lost it
    is_lost: bool = False  # by a failover
    is_undone: bool = False
    has_new_stamp: bool = False  # its undo has fired a trigger, so it may count as a conflict
    was_in_place: bool = False  # an undo has found the row as it was before, whoever made it so
    first_attempt: dict = None  # the row as it was archived before a kill or a failover, if it has changed since
    order: int = dataclasses.field(default_factory=sequence.__next__)

    def columns(self):
        return set(self.stage.values(self.before) if self.stage.values else self.before)


class Operation:
    def __init__(self, job, rows, now):
        self.job, self.number, self.order = job, None, next(sequence)
        self.stages = job.plan(rows, now) if job else []
        self.subjects = job.subjects(rows) if job else []
        self.source, self.scope = None, None  # of a restore: the operation that it reads, and the keys that it chose
        self.changes = []
        self.pending = None  # the (key, stage) pairs that it must still do
        self.planned = set()
        self.is_wanted = True  # nobody has paused, stopped or superseded it, and it is not just a saved plan
        self.is_rolling_back = False
        self.is_exact = True  # its counts can be known
        self.has_met_changes = False  # while it was unfinished, others have changed its rows or the schema
        self.is_disturbed = False  # something else has happened since its rollback was interrupted
        self.shown = {}  # what `drover status` last said
        self.last_status = None  # outlasts the operation's records
        self.undo_line, self.undo_until = None, None
        self.planned_at = now
        self.stopped_at = now  # when it last worked
        self.work_days = {now.date()}  # from its plan to its end, without its rollback
        self.is_expired = self.was_told_to_expire = False
        self.took_most = False  # of its table
        self.is_verified = None  # of an erasure that is done. It outlasts the operation's records.
        self.is_settled = False

    def __repr__(self):
        return f"operation {self.number} ({self.job or 'restore'})"

    def kind(self):
        """For the names of violations."""
        if self.subjects:
            return "an erasure"
        return "a file" if self.shown["kind"] == "sql.run" else "a job"

    @property
    def status(self):
        return self.shown.get("status")

    def is_unfinished(self):
        return self.status in ("queued", "running", "stopping", "pausing", "rolling back")

    def people(self):
        return {subject.person for subject in self.subjects}

    def certain_changes(self):
        return [change for change in self.changes if not change.is_doubtful]

    def counted_changes(self):
        return [change for change in self.certain_changes() if change.stage.is_counted]

    def paths(self, rows):
        """Maps each key to the ways in which the stages can still change its row. A way is a list of changes, and the
        first way leaves out no stage. An update is never done twice."""
        for stage in self.stages:
            if stage.observe and not any(change.stage is stage for change in self.certain_changes()):
                stage.observe(rows)
        tests = [stage.bind(rows) for stage in self.stages]
        done = {(change.key, id(change.stage)) for change in self.certain_changes() if change.after}
        found = {}
        for key, first in rows.items():
            ways = [[]]
            for stage, takes in zip(self.stages, tests):
                longer = []
                for way in ways:
                    row = way[-1].after if way else first
                    if row and (key, id(stage)) not in done and takes(key, row):
                        longer.append([*way, Change(key, stage, row, stage.result(row))])
                    longer.append(way)
                ways = longer
            if ways[0]:
                found[key] = ways[:-1]
        return found

    def explain(self, ways, row):
        """Records the change of a row to `row`, if one of the ways leads there."""
        way = next((way for way in ways if matches(way[-1].after, row)), None)
        if way:
            way[-1].after = row
            steps = {(change.key, id(change.stage)) for change in way}
            for change in way:
                change.first_attempt = self.first_attempt(change)
            self.changes = [old for old in self.changes if not (old.is_doubtful and (old.key, id(old.stage)) in steps)]
            self.changes += way
            self.pending -= steps
        return bool(way)

    def first_attempt(self, change):
        attempts = [old.before for old in self.changes
                    if old.is_doubtful and old.key == change.key and old.stage is change.stage]
        return attempts[0] if attempts and attempts[0] != change.before else None

    def due(self, rows, spared):
        kept = self.job.kept_with(rows, spared, self.subjects) if self.job else ()
        return {(key, id(change.stage)) for key, ways in self.paths(rows).items() if key not in kept
                for change in ways[0]}

    def begin(self, rows, spared):
        self.pending = self.due(rows, spared)
        self.planned = set(self.pending)

    def excuse(self, rows, spared, touched):
        """An operation need not return to a row that was out of its reach for a while, or that somebody has changed."""
        self.has_met_changes |= any(key in touched for key, _ in self.planned)
        excused = self.pending - {step for step in self.due(rows, spared) if step[0] not in touched}
        self.pending -= excused
        self.planned -= {step for step in self.planned if step[0] in touched} | excused
        if any(change.key in touched for change in self.changes):  # its last batch can no longer be told from the rows
            self.is_exact = False

    def doubt(self, rows):
        """After a kill, any row that it could take next may be in its archive."""
        known = {(change.key, id(change.stage)) for change in self.changes if change.is_doubtful}
        for ways in self.paths(rows).values():
            for change in ways[0]:
                if (change.key, id(change.stage)) not in known:
                    self.changes.append(dataclasses.replace(change, is_doubtful=True))

    def lose_changes_since(self, order, tables, must_repeat):
        """These tables have gone back to an earlier moment."""
        for change in self.changes:
            if change.order > order and change.key[0] in tables and not change.is_doubtful:
                change.is_doubtful, change.is_lost, self.is_exact = True, True, False
                if must_repeat and (change.key, id(change.stage)) in self.planned:
                    self.pending.add((change.key, id(change.stage)))
