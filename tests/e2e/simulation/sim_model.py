# SPDX-License-Identifier: Apache-2.0
"""The model of the whole installation, and the judge of the rows: invariants 1 to 4.

It knows the database only by its rows, and the operations only by what the operator has typed."""
import datetime

from sim_rows import changed_keys, with_descendants
from sim_undo import Undo

ARCHIVE_DAYS = 30


class Model:
    def __init__(self, rows, violate):
        self.rows, self.violate = rows, violate
        self.days = 0
        self.operations = []
        self.holds = {}  # by name
        self.has_lost_rows = False  # a backup or a replica has replaced the database
        self.is_policy_suspended = self.was_policy_refused = False

    def now(self):
        return datetime.datetime.utcnow() + datetime.timedelta(self.days)

    def is_past_its_date(self, operation):
        return self.now() >= (operation.undo_until or operation.planned_at + datetime.timedelta(ARCHIVE_DAYS))

    def held(self):
        return {key for hold in self.holds.values() for key in hold.held(self.rows)}

    def spared(self):
        return {key for hold in self.holds.values() for key in hold.spared(self.rows)}

    def erasures(self):
        return [operation for operation in self.operations if operation.subjects]

    def erasures_in_force(self):
        """If somebody was erased twice, a rollback of either erasure may bring them back."""
        returning = {each.person for erasure in self.erasures() if erasure.is_rolling_back for each in erasure.subjects}
        return [erasure for erasure in self.erasures()
                if erasure.status == "done" and not returning & {subject.person for subject in erasure.subjects}]

    def may_be_final(self, erasure):
        is_due = erasure.is_expired or erasure.was_told_to_expire or self.is_past_its_date(erasure)
        return is_due and erasure.last_status == "done"

    def final_erasures(self):
        """A repeat does not learn what an earlier erasure hides in the archives, so it counts only with that one."""
        final = [each for each in self.erasures() if each.is_expired and each.last_status == "done"]
        others = [each for each in self.erasures() if each not in final]
        return [erasure for erasure in final
                if not any(each.order < erasure.order and each.people() & erasure.people() for each in others)]

    def perhaps_erased(self, source):
        """The keys in the archive of `source` that a final erasure may claim, with what hangs below a person's row."""
        subjects = [subject.truly() for erasure in self.erasures() if self.may_be_final(erasure)
                    for subject in erasure.subjects]
        rows = self.rows | {change.key: change.before for operation in reversed(self.operations)
                            for change in reversed(operation.changes)}
        forms = [*rows.items(), *((change.key, change.before) for change in source.changes)]
        owned = [key for key, row in forms if any(each.owns(key, row) for each in subjects)]
        return with_descendants(rows, [*owned, *(("people", each.person) for each in subjects)])

    def verified_repeats(self, erasure):
        """The later erasures and replays that have all of its people."""
        return [later for later in self.erasures()
                if later.order > erasure.order and later.is_verified and later.people() >= erasure.people()]

    def name_of_leak(self, erasure, name):
        """Names the violation if an archive gives out a row that the erasure should hide."""
        is_repeat = any(each.order < erasure.order and each.people() >= erasure.people()
                        for each in self.erasures_in_force())
        is_idle = not erasure.certain_changes()
        return "a repeat that finds nothing leaves the person in newer archives" if is_repeat and is_idle else name

    def unfinished(self):
        """The operations that a daemon would continue."""
        return [operation for operation in self.operations if operation.is_wanted and operation.is_unfinished()]

    def open_updates(self):
        """Updates that have begun and can go on. Beside them, another update is refused."""
        return [operation for operation in self.operations if operation.job and operation.job.is_exactly_once
                and operation.status not in (None, "done", "rolled back")]

    def changes_after(self, change, operation):
        """What other operations have done to the same row since, and what is not undone."""
        return [(other, later) for other in self.operations if other is not operation for later in other.changes
                if later.key == change.key and later.order > change.order and not later.is_undone]

    def accept_writes(self, rows, workers=()):
        """Takes the rows as they are now. Operations other than `workers` have had no part in the changes."""
        touched = set(changed_keys(self.rows, rows))
        self.rows = rows
        spared = self.spared()
        for operation in self.operations:
            is_idle = operation not in workers
            if operation.is_rolling_back or operation.source:
                operation.is_disturbed |= is_idle and operation.is_unfinished()
            elif operation.status != "done":
                operation.excuse(rows, spared, touched if is_idle else ())

    def judge_work(self, rows, workers):
        """Every row that has changed must be explained by one of the operations that were allowed to work.

        Returns the Undo of each that went backwards."""
        undos = {worker: Undo(self, worker) for worker in workers if worker.is_rolling_back or worker.source}
        paths = {worker: worker.paths(self.rows) for worker in workers if worker not in undos}
        held = self.held()
        for key in changed_keys(self.rows, rows):
            row = rows.get(key)
            detail = f"{key} was {self.rows.get(key)} and is {row}"
            is_explained = (any(worker.explain(ways.get(key, []), row) for worker, ways in paths.items())
                            or any(undo.explain(key, row) for undo in undos.values()))
            if key in held:
                self.violate(1, f"{'an undo' if undos else 'a job'} changes a held row", detail)
            elif not is_explained:
                self.violate(*self.name_of_stray_change(key, workers, undos), f"{detail}; at work: {workers}")
        self.accept_writes(rows, workers)
        return undos

    def name_of_stray_change(self, key, workers, undos):
        for undo in undos.values():
            if key in undo.outcomes:
                return undo.outcomes[key].forbidden or (3, "a row comes back in another form")
        for operation in self.operations:
            if operation not in workers and operation.status != "done" and key in operation.paths(self.rows):
                return 2, "an operation that is not wanted works on"
        if not workers:
            return 2, "a row changes without an operation"
        if undos:
            return 2, "an undo changes a row of another operation"
        return 2, "a job changes a row that it does not select"
