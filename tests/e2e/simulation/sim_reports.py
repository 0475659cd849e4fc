# SPDX-License-Identifier: Apache-2.0
"""The judge of what drover says: status, reports, exports and health. These are invariants 4 to 6."""
import datetime
import json
import pathlib
import re
import shutil

from harness import DONE, NOT_FOUND, UNHEALTHY
from sim_application import LATE_LINKS
from sim_undo import is_back, is_back_with_mask, with_mention

ERASURE_DAYS_MAX = 31
INTERRUPTED = {"owner_missing", "stuck_operations", "dead_workers"}
BLOCKED = {"failed_operations", "quarantine"}
ROLLBACK_BLOCKED = {"incomplete_rollbacks", "rollback_failures"}
UNVERIFIED = "unverified_erasures"


def table_of(name):
    """The model's name for a table, a collection, an index, or Redis's keys."""
    table = re.sub(r"-\d+$", "", name.rpartition(".")[2])
    return "sessions" if table == "keys" else table


def must_settle(repeat, erasure):
    """Whether a verified repeat knows all addresses of the erasure, by itself or from that erasure's archives.
    A replay has only hashes, which may be too few."""
    if not (repeat.job.is_request and erasure.job.is_request):
        return False
    return not erasure.is_expired or repeat.subjects[0].emails >= erasure.subjects[0].emails


class Reports:
    def __init__(self, model, terminal, places, tier):
        self.model, self.terminal, self.violate = model, terminal, model.violate
        self.tier = tier
        self.places = {place.TABLE: place for place in places}

    def ask(self, *words, codes=(DONE,)):
        answer = self.terminal.ask(*words, "--json")
        if answer.code not in codes:
            self.fail(words, 5, "a question fails", answer)
        return answer.json

    def fail(self, words, invariant, name, detail):
        self.violate(invariant, name, f"see drover {' '.join(map(str, words))}: {detail}")

    def days_since(self, moment):
        return (self.model.now() - moment) / datetime.timedelta(1)

    def is_past_its_date(self, operation):
        return self.model.is_past_its_date(operation) and not self.tier.must_keep_archive(operation)

    # Counts

    def check_done(self, operation):
        if operation.pending:
            self.fail(("status", operation.number), 5, "it is done with rows left",
                      f"{operation} has left {sorted({key for key, _ in operation.pending})}")
            operation.pending.clear()

    def check_verified(self, erasure):
        spared = erasure.job.kept_with(self.model.rows, self.model.spared(), erasure.subjects)
        left = [key for key, row in self.model.rows.items() if key not in spared
                and any(subject.owns(key, row) or subject.has_address_in(row) for subject in erasure.subjects)]
        if left and erasure.shown["verdict"]["verified"]:
            self.fail(("status", erasure.number), 5, "an erasure is verified with rows left", left)
        if not erasure.has_met_changes and not self.model.holds:
            self.check_open_links(erasure)

    def check_open_links(self, erasure):
        def links_of(subjects):
            return {LATE_LINKS[table] for subject in subjects
                    for table, _ in subject.undecided_items(self.model.rows, erasure.job.undecided)}

        certificate = json.loads(self.terminal.read(f"data/certificates/op-{erasure.number}.json"))
        named = {entry["link"] for entry in certificate.get("open_links", [])} & set(LATE_LINKS.values())
        if not links_of(erasure.subjects) <= named <= links_of(subject.truly() for subject in erasure.subjects):
            self.fail(("status", erasure.number), 5, "a certificate has the wrong open links", named)
        if named and erasure.is_verified:
            self.fail(("status", erasure.number), 5, "an erasure is verified with open links", named)

    def check_count(self, operation, count, words):
        expected = len(operation.counted_changes())
        has_ended = operation.status in ("done", "stopped", "rolled back")
        if operation.job and operation.is_exact and has_ended and count != expected:
            self.fail(words, 5, f"the count of an operation that is {operation.status} is wrong",
                      f"{operation} has changed {expected} rows, not {count}")
            operation.is_exact = False

    def check_undone(self, operation):
        """A row that went through several stages counts several times, so only the sum is known then."""
        items, changes = operation.shown["items"], operation.counted_changes()
        if not operation.is_exact or operation.is_disturbed:
            return
        back = sum(is_back(change, with_mention(self.model, change.before, self.model.rows.get(change.key)))
                   or is_back_with_mask(self.model, operation, change) for change in changes)
        is_simple = len({change.key for change in operation.certain_changes()}) == len(operation.certain_changes())
        if is_simple and items["undone"] > back:
            self.fail(("status", operation.number), 5, "rows are counted as put back and are not", f"{back}: {items}")
        if items["undone"] + items["conflicts"] + items["misfits"] + items["left_out"] < len(changes):
            self.fail(("status", operation.number), 5, "a rollback does not account for every row", items)

    def check_report(self, operation):
        words = "report", operation.number
        report = self.ask(*words)
        self.check_count(operation, report["erased"], words)
        put_back = operation.shown["items"]["done" if operation.source else "undone"]
        if operation.status == "done" and not report["count_certain"]:
            self.fail(words, 5, "the count of an operation that is done is in doubt", report)
        if (report["status"], report["put_back"]) != (operation.status, put_back):
            self.fail(words, 5, "the report differs from the status", f"{report} and {operation.shown}")

    # Archives

    def owner_of(self, key, row, number):
        """The erasure that should hide this row in the archive of operation `number`."""
        for erasure in self.model.erasures_in_force():
            source = next((operation for operation in self.model.operations if operation.number == number), None)
            is_older = source and not source.subjects and any(
                change.key == key and change.order < erasure.order for change in source.changes)
            if is_older and any(subject.owns(key, row) for subject in erasure.subjects):
                return erasure
        return None

    def fail_for_leak(self, words, erasure, detail):
        self.fail(words, 4, self.model.name_of_leak(erasure, "an erased person can be read"), detail)

    def key_and_row(self, name, item):
        table = table_of(name)
        row = self.places[table].from_export(item) if table in self.places else item
        return (table, row["id"]), row

    def export(self):
        """Returns the key, the row and the file of everything that an export of all time has."""
        folder = pathlib.Path(self.terminal.folder, "export")
        files = self.ask("archive", "export", "--since", "5y", "--output", "export").get("files", [])
        found = [(*self.key_and_row(file["table"], json.loads(line)), file) for file in files
                 for line in pathlib.Path(self.terminal.folder, file["path"]).read_text().splitlines()]
        shutil.rmtree(folder, ignore_errors=True)
        return found

    def check_export(self):
        words = "archive", "export", "--since", "5y", "--output", "export"
        sources = [operation for operation in self.model.operations if not operation.subjects and operation.changes]
        if not sources:
            return
        deleted = {change.key for source in sources for change in source.changes if change.after is None}
        exported = set()
        for key, row, file in self.export():
            where = f"{file['path']} has {row}"
            numbers = {self.number_of_whole(number) for number in file["operations"]}
            possible = [source.number for source in sources if source.number in numbers
                        and any(change.key == key for change in source.changes)]
            if possible and all(self.owner_of(key, row, number) for number in possible):
                self.fail_for_leak(words, self.owner_of(key, row, possible[0]), where)
            if file.get("action", "deleted") == "deleted":
                exported.add(key)
                if key not in deleted:
                    self.fail(words, 5, "a row that was only changed is exported as deleted", where)
        for source in sources:
            if source.status == "done" and not source.is_expired and not self.is_past_its_date(source):
                self.check_all_exported(source, exported, words)

    def check_all_exported(self, source, exported, words):
        subjects = [subject.truly() for erasure in self.model.erasures() for subject in erasure.subjects
                    if erasure.status != "rolled back"]
        if subjects and len(source.stages) > 1:  # what hangs below an erased person's row is left out too
            return
        missing = [change.key for change in source.certain_changes()
                   if change.after is None and change.key not in exported
                   and not any(each.owns(change.key, change.before) for each in subjects)]
        if missing:
            self.fail(words, 5, "a deleted row is not exported", f"{missing} of {source}")

    def number_of_whole(self, number):
        return next((operation.number for operation in self.model.operations
                     if number in operation.shown.get("children", ())), number)

    def check_archive(self, operation):
        """Reads one archive. After an erasure is final, its own are gone too."""
        for number in operation.shown.get("children") or [operation.number]:
            words = "archive", "show", number, "--limit", 1000
            answer = self.terminal.ask(*words, "--json")
            hits = answer.json.get("rows", []) if answer.code == 0 else []
            has_rows = number == operation.number and operation.certain_changes() and not operation.is_expired
            if has_rows and answer.code != 0:
                self.fail(words, 5, "an archive cannot be read", answer)
            if hits and operation.is_expired:
                self.fail(words, 4 if operation.subjects else 5, "an expired archive can be read", hits[0])
            for hit in hits:
                if erasure := self.owner_of(*self.key_and_row(hit["table"], hit["row"]), operation.number):
                    self.fail_for_leak(words, erasure, hit["row"])

    def check_expiry(self, operation, is_asked_for):
        """Its archive has just gone. One that has only erased people goes when their erasure becomes final."""
        words = "status", operation.number
        keys = {change.key for change in operation.certain_changes()}
        is_emptied = not operation.subjects and keys <= self.model.perhaps_erased(operation)
        if not is_asked_for and not is_emptied and not self.is_past_its_date(operation):
            self.fail(words, 3, "an archive goes before its date", operation)
        earlier = {change.key: change.before for change in operation.certain_changes() if not change.is_undone}
        for name, hold in self.model.holds.items():
            if held := hold.held(self.model.rows | earlier) & earlier.keys():
                self.fail(words, 1, "an archive with held rows goes", f"{operation} had {sorted(held)} of hold {name}")

    # Health

    def needs(self):
        """Yields (the types of which one must show, why), and (the types that may show, None)."""
        for operation in self.model.operations:
            age_days = self.days_since(operation.stopped_at)
            if operation.is_unfinished():
                is_abandoned = operation.is_wanted and age_days >= 1
                yield INTERRUPTED, is_abandoned and "an interrupted operation"
            if operation.status == "blocked":
                is_incomplete_restore = operation.source and operation.shown["items"]["misfits"]  # it never recovers
                yield BLOCKED, not is_incomplete_restore and "a blocked operation"
            if operation.status == "rollback blocked":
                yield ROLLBACK_BLOCKED, not operation.is_expired and "a blocked rollback"
            if not operation.is_expired and self.is_past_its_date(operation):
                yield {"overdue_archives", *["unfinalized_erasures"] * bool(operation.subjects)}, None
            if operation.subjects and operation.shown:
                yield from self.needs_of_erasure(operation)
        if self.model.is_policy_suspended:
            yield {"suspended_policies"}, "a suspended policy"
        if self.model.was_policy_refused:
            yield {"failed_policies"}, None
        if self.model.holds and self.model.has_lost_rows:
            yield {"shrunken_holds"}, None

    def needs_of_erasure(self, erasure):
        is_late = self.days_since(erasure.planned_at) > ERASURE_DAYS_MAX
        is_open = erasure.status != "done" or erasure.shown["items"]["held"] > 0
        if erasure.shown["items"]["held"] > 0:
            yield {"unfinalized_erasures"}, None
        if is_late and is_open and erasure.status != "rolled back":
            yield {"overdue_erasures"}, erasure.is_unfinished() and not erasure.is_rolling_back and "a late erasure"

    def check_unverified(self, problems):
        named = {detail["operation"] for problem in problems if problem["type"] == UNVERIFIED
                 for detail in problem["details"]}
        for erasure in self.model.erasures():
            repeats = self.model.verified_repeats(erasure)
            is_in_doubt = erasure.is_verified is False and not erasure.is_settled
            has_returned = any(each.is_rolling_back and each.people() & erasure.people()
                               for each in self.model.erasures())
            is_covered = not has_returned and any(must_settle(repeat, erasure) for repeat in repeats)
            if is_in_doubt and not repeats and erasure.number not in named:
                self.fail(["health"], 6, "health is silent about an erasure that is not verified", erasure)
            if erasure.number in named and not is_in_doubt:
                self.fail(["health"], 6, f"health shows {UNVERIFIED} without cause", erasure)
            if erasure.number in named and is_covered:
                self.fail(["health"], 6, "a verified erasure does not settle an earlier one", f"{erasure}: {repeats}")

    def check_health(self):
        health = self.ask("health", codes=(DONE, UNHEALTHY, *[NOT_FOUND] * (not self.model.operations)))
        problems = health.get("issues", []) + health.get("warnings", [])
        self.check_unverified(problems)
        shown, allowed = {problem["type"] for problem in problems}, {UNVERIFIED}
        for types, reason in self.needs():
            allowed |= types
            if reason and not types & shown:
                self.fail(["health"], 6, f"health is silent about {reason}", f"it shows {sorted(shown)}")
        issues = {issue["type"] for issue in health.get("issues", [])}
        if self.terminal.has_seen_a_kill and "dead_workers" not in issues:
            allowed.add("dead_workers")  # a mere warning, of a process that died after its last step
        if self.terminal.has_seen_a_kill and "visits" in self.places:
            allowed.add("orphaned_resources")  # a process died between its last step and the cleanup of a block
        for problem in problems:
            if problem["type"] not in allowed:
                self.fail(["health"], 6, f"health shows {problem['type']} without cause", problem)
