# SPDX-License-Identifier: Apache-2.0
"""One history: a new application with a new installation of drover, and what happens after each of its commands."""
import datetime
import http.client
import re
import shutil

from harness import until
from sim_application import Application
from sim_database import ENGINES
from sim_model import ARCHIVE_DAYS, Model
from sim_places import Visits
from sim_reports import Reports
from sim_rows import keys_of, orphans, with_descendants
from sim_shapes import shapes_met
from sim_terminal import Terminal
from sim_tier import Tier

UNDO_LINE = re.compile(r"undo(?: until (\S+ \S+)Z)?: drover (rollback .*)")  # wording: it is pasted as printed
AT_WORK = ("queued", "running", "pausing", "stopping", "rolling back")


class History:
    def __init__(self, site, violate, places):
        self.clock, self.violate, self.places = site.clock, violate, places
        self.shared_state = site.shared_state  # to which it moves at its end, or None
        self.clock.set(datetime.datetime.now())
        site.renew()
        self.terminal = Terminal(f"{site.folder}-terminal")
        self.database = ENGINES[site.kind](site, self.terminal)
        self.application = Application(self.database, self.terminal, places)
        self.application.install()
        self.application.write_files()
        self.terminal.run("subject", "review", "--quiet")
        self.terminal.record("# The history begins.")
        self.model = Model(self.read_rows(), violate)
        self.tier = Tier(self.model, self.terminal)
        self.reports = Reports(self.model, self.terminal, places, self.tier)
        self.schema = self.database.read_schema()
        self.numbers = set()  # of all operations that there have been
        self.copy = None  # a backup, or a replica that lags
        self.met = set()  # what sim_shapes.py counts

    def close(self):
        self.terminal.close()
        self.database.close()
        shutil.rmtree(self.terminal.folder)

    def read_rows(self):
        return self.application.read_rows()

    def wait_for_daemon(self):
        """Until it has nothing to do, or has died."""
        def is_idle():
            if not self.terminal.has_daemon():
                return True
            listed = self.terminal.get("/operations?limit=200")
            is_at_work = any(operation["status"] in AT_WORK for operation in listed["operations"])
            return not is_at_work and not self.has_cleanups_due()
        until(is_idle, seconds=60, pause=0.05, what="an idle daemon", ignoring=(OSError, http.client.HTTPException))

    def has_cleanups_due(self):
        """Only a purge with a tier or of a blocked index has one. A daemon runs it a moment after the purge's end."""
        if not self.tier.is_used and not any(place.generation for place in self.search_places()):
            return False
        warnings = self.terminal.ask("health", "--json").json.get("warnings", [])
        return any(warning["type"] == "orphaned_resources" for warning in warnings)

    def list_operations(self):
        """By number, without the parts of others."""
        answer = self.terminal.ask("status", "--json")
        return {shown["id"]: shown for shown in answer.json if shown["parent"] is None}

    def note_writes(self):
        """The application or a migration has been at work, or holds have changed."""
        self.model.accept_writes(self.read_rows())
        self.schema = self.database.read_schema()

    def conclude(self, answer=None, workers=(), new=None, expiring=()):
        """Judges everything after a command.

        `workers` are the operations that the command asked to work, and `new` one that it may have stored. The archives
        of `expiring` may go before their date."""
        self.wait_for_daemon()
        listed = self.list_operations()
        workers = [*workers, *self.adopt(new, listed)]
        for worker in workers:
            worker.is_rolling_back = listed.get(worker.number, {}).get("wish") == "rollback"
        if answer:
            self.read_undo_line(answer)
        earlier_rows = self.model.rows
        undos = self.model.judge_work(self.read_rows(), workers)
        for worker in workers:
            if worker.subjects and worker not in undos:
                self.judge_blocked_accounts(worker, earlier_rows)
        for operation in expiring:
            operation.was_told_to_expire = True
        for operation in self.model.operations:
            self.judge_status(operation, listed.get(operation.number, {}), operation in workers, operation in expiring)
        for operation, undo in undos.items():
            self.judge_undo(operation, undo)
        if self.database.read_schema() != self.schema:
            self.violate(7, "the schema changes", set(self.database.read_schema()) ^ set(self.schema))
        self.judge_orphans(undos)
        self.judge_blocks()

    def search_places(self):
        return [place for place in self.places if isinstance(place, Visits)]

    def judge_blocks(self):
        if not any(operation.is_unfinished() for operation in self.model.operations):
            for place in self.search_places():
                if names := place.list_unblocked():
                    self.violate(7, "an old index is left without its write block", names)

    def judge_blocked_accounts(self, erasure, earlier_rows):
        """The next erasure must find a blocked account by the address of the same request."""
        job, account = erasure.job, ("people", erasure.job.person)
        is_blocked = job.is_request and account in job.blocked(earlier_rows, erasure.subjects)
        if is_blocked and not earlier_rows[account].get("email"):
            for key in keys_of(earlier_rows.keys() - self.model.rows.keys(), "addresses"):
                if earlier_rows[key]["email"] == job.email():
                    self.violate(2, "a blocked account loses the address that leads to it", f"{key} of {erasure}")

    def judge_orphans(self, undos):
        """If the history goes on, the operator removes them."""
        if keys := with_descendants(self.model.rows, orphans(self.model.rows)):
            name = f"an orphan is put back on {self.database.site.kind}" if undos else "a job leaves an orphan"
            self.violate(3, name, sorted(orphans(self.model.rows)))
            self.database.execute(*(f"DELETE FROM {table} WHERE id = {id}" for table, id in sorted(keys)))
            self.note_writes()

    def check_answers(self):
        self.reports.check_health()
        self.reports.check_export()
        self.met |= set(shapes_met(self)) | self.tier.check()

    def adopt(self, new, listed):
        numbers = sorted(listed.keys() - self.numbers)
        self.numbers |= listed.keys()
        if len(numbers) > bool(new):
            self.violate(7, "an operation appears that nobody asked for", [listed[number] for number in numbers])
        if not new or not numbers:
            return []
        new.number = numbers[0]
        self.model.operations.append(new)
        return [new] if new.is_wanted else []

    def read_undo_line(self, answer):
        """A purge with a tier prints no date. Its archive lasts at least the usual time."""
        usual_date = self.model.now() + datetime.timedelta(ARCHIVE_DAYS)
        for date, line in UNDO_LINE.findall(answer.errors):
            for operation in self.model.operations:
                if line.split()[1] == str(operation.number) and (date or self.tier.takes(operation.job)):
                    operation.undo_line = line
                    operation.undo_until = datetime.datetime.fromisoformat(date) if date else usual_date

    def judge_status(self, operation, shown, has_worked, may_expire):
        earlier, operation.shown = operation.shown, shown
        operation.last_status = operation.status or operation.last_status
        if has_worked and (shown.get("status") != earlier.get("status") or operation.is_unfinished()):
            operation.stopped_at = self.model.now()
        if (has_worked or shown.get("status") != earlier.get("status")) and shown and not operation.is_rolling_back:
            operation.work_days.add(self.model.now().date())
        if shown.get("archive_expired", True) and not operation.is_expired:
            operation.is_expired = True
            if operation.certain_changes():
                self.reports.check_expiry(operation, may_expire)
        if not shown:
            return
        if operation.subjects:
            operation.is_verified = shown["verdict"]["verified"] if operation.status == "done" else None
        if has_worked and operation.is_unfinished() and not operation.is_rolling_back:
            operation.doubt(self.model.rows)
        if has_worked and operation.status == "done":
            self.reports.check_done(operation)
            if operation.is_exact:
                operation.changes = operation.certain_changes()
            if operation.subjects and earlier.get("status") != "done":
                self.reports.check_verified(operation)
        if shown["wish"] == "rollback" and not operation.is_rolling_back:
            self.violate(2, "another operation is rolled back than the one that was named", operation)
            operation.is_rolling_back = operation.is_disturbed = True
        self.reports.check_count(operation, shown["items"]["done"], ("status", operation.number))

    def judge_undo(self, operation, undo):
        undo.note_rows_in_place(self.model.rows)
        if operation.is_unfinished() or operation.is_expired and not operation.source:
            return
        if missing := undo.missing(self.model.rows):
            kind = operation.kind() + " that sets updated_at" * any(stage.sets_stamp for stage in operation.stages)
            self.violate(3, f"the undo of {kind} leaves rows out", f"{operation} should have put back {missing}")
        elif operation.status in ("rollback blocked", "blocked") and undo.is_plain(self.model.rows):
            self.violate(3, "an undo is blocked without cause", operation.shown)
        if not operation.source:
            self.reports.check_undone(operation)
        operation.is_disturbed = False
