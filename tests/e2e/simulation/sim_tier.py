# SPDX-License-Identifier: Apache-2.0
"""The model of the cold tier, and the judge of its files: invariant 8.

For each row that a purge with a tier has deleted, the model knows whether the files must, may or must not have it.
DuckDB reads the files. Without DuckDB, only the counts of `drover tier` are judged."""
import collections
import dataclasses
import datetime
import json
import pathlib

from conda import find_programs
from harness import DONE, run_command
from sim_jobs import PolicyRun, Purge, PurgeElsewhere
from sim_rows import ANYTHING, MASK, MASKED_TABLE, STAMP, OneOf, matches, mention_in

PLACE = "tier"
TIME_COLUMN, TABLES_WITH_TIME = "created", ("orders", "log")
SETTLED = ("done", "stopped", "rolled back", "rollback blocked", "planned", None)  # None: its records are pruned


def find_duckdb():
    folder = find_programs("duckdb").folder
    return folder and f"{folder}/duckdb"


def with_parsed_times(row):
    return row | {column: datetime.datetime.fromisoformat(row[column]).replace(tzinfo=None)
                  for column in (TIME_COLUMN, STAMP) if isinstance(row.get(column), str)}


@dataclasses.dataclass
class Entry:
    """A row that a purge has deleted, or perhaps has."""
    operation: object
    change: object
    is_required: bool
    objection: str  # the name of the violation if the files have the row, or None
    erasure: object  # a final one, which should have taken the row out, or None
    erased: set  # the keys that an erasure may have taken out

    def fits(self, key, row):
        """An erasure removes the mentions of its people. A purge with children may unlink a row before it deletes."""
        expected = with_parsed_times(self.change.before)
        column = mention_in(expected)
        if column and expected[column] is None:
            expected[column] = ANYTHING
        elif column and ("people", expected[column]) in self.erased:
            expected[column] = OneOf([expected[column], None])
        if key[0] == MASKED_TABLE and key in self.erased:
            expected |= {column: OneOf([expected.get(column), value]) for column, value in MASK.items()}
        values = {column: value for column, value in row.items() if value is not None}
        return key == self.change.key and matches(expected, values)

    def may_be_there(self):
        return not self.objection and (not self.erasure or self.operation.is_expired or self.is_masked())

    def is_masked(self):
        return self.change.key[0] == MASKED_TABLE

    def __repr__(self):
        return f"{self.change.key} of {self.operation}"


class Tier:
    def __init__(self, model, terminal):
        self.model, self.terminal, self.violate = model, terminal, model.violate
        self.folder = pathlib.Path(terminal.folder, PLACE)
        self.is_used = False
        self.archive_days = None  # if the jobs name a time, their archives do not wait for the tier
        self.files, self.rows = [], []  # as last read; a row is (key, columns, file)
        self.verified_state = None

    # Jobs

    def takes(self, job):
        return self.is_used and isinstance(job, Purge) and not isinstance(job, PurgeElsewhere)

    def keys(self, job):
        """What is added to the job."""
        if not self.takes(job):
            return {}
        has_time = job.selection.table in TABLES_WITH_TIME
        keys = {"tier_to": str(self.folder)} | ({"tier_column": TIME_COLUMN} if has_time else {"tier_by": "none"})
        return keys | ({"archive_days": self.archive_days} if self.archive_days else {})

    def words(self, job):
        keys = self.keys(job) | {"tier_to": PLACE}
        if not self.takes(job) or isinstance(job, PolicyRun):
            return []
        return [f"--{key.replace('_', '-')}={value}" for key, value in keys.items()]

    # The model

    def purges(self):
        return [operation for operation in self.model.operations if self.takes(operation.job)]

    def is_behind(self, purge):
        """Its files are written when it, its rollback or a restore from it ends."""
        restores = [each for each in self.model.operations if each.source is purge]
        return purge.status not in SETTLED or any(restore.is_unfinished() for restore in restores)

    def final_erasure_of(self, change):
        return next((erasure for erasure in self.model.final_erasures() if change.order < erasure.order
                     and any(subject.owns(change.key, change.before) for subject in erasure.subjects)), None)

    def is_taken_by_another(self, purge, change):
        return any(self.takes(other.job) and later.after is None and not later.is_doubtful
                   for other, later in self.model.changes_after(change, purge))

    def objection_to(self, purge, change):
        if change.is_undone:
            return "a row that is back in its table is still in the tier"
        if not change.is_doubtful or change.is_lost:
            return None
        if purge.is_exact:
            return "a row that was never deleted is in the tier"
        return "a batch in doubt puts a row into the tier twice" if self.is_taken_by_another(purge, change) else None

    def entries_of(self, purge):
        erased, is_behind = self.model.perhaps_erased(purge), self.is_behind(purge)
        for change in purge.changes:
            if change.after is None:
                may_be_erased = change.key in erased and change.key[0] != MASKED_TABLE  # which the maps keep
                is_open = change.is_doubtful or change.is_undone or change.was_in_place or may_be_erased
                objection = None if is_behind else self.objection_to(purge, change)
                erasure = self.final_erasure_of(change)
                yield Entry(purge, change, not (is_open or is_behind), objection, erasure, erased)

    def must_keep_archive(self, operation):
        return self.may_keep_archive(operation) and any(entry.is_required for entry in self.entries_of(operation))

    def may_keep_archive(self, operation):
        if not self.takes(operation.job) or self.archive_days:
            return False
        return any(entry.may_be_there() for entry in self.entries_of(operation))

    # The judge

    def read(self):
        """A file never changes under its name, so DuckDB is asked only when the names have changed."""
        files = sorted(str(path.relative_to(self.folder)) for path in self.folder.rglob("*.parquet"))
        if files != self.files:
            self.files, self.rows = files, self.query(files) if files and find_duckdb() else []

    def query(self, files):
        query = f"FROM read_parquet({files}, union_by_name = true, filename = true, hive_partitioning = false)"
        run = run_command([find_duckdb(), "-json", "-c", query], cwd=self.folder, variables={"LD_PRELOAD": ""})
        return [((row["filename"].partition("/")[0], row["id"]), with_parsed_times(row), row["filename"])
                for row in json.loads(run.stdout)]

    def check(self):
        """Returns the shapes that it has met."""
        if not self.purges():
            return set()
        self.read()
        entries = [entry for purge in self.purges() for entry in self.entries_of(purge)]
        is_settled = not any(map(self.is_behind, self.purges()))
        if is_settled:
            self.check_record(entries)
        if find_duckdb():
            self.check_rows(entries, is_settled)
        return set(self.shapes(entries)) if is_settled else {"the tier is behind"}

    def check_rows(self, entries, is_settled):
        """New files appear before old ones go, so interrupted work may leave a row twice."""
        unmatched = sorted(entries, key=lambda entry: (not entry.is_required, bool(entry.objection or entry.erasure)))
        for key, row, file in self.rows:
            self.check_layout(key, row, file)
            entry = next((entry for entry in unmatched if entry.fits(key, row)), None)
            if entry:
                unmatched.remove(entry)
                if is_settled:
                    self.check_entry(entry, row, file)
            elif not any(entry.fits(key, row) for entry in entries):
                if is_settled:
                    self.violate(8, "the tier has a row that no purge has deleted", row)
            elif is_settled:
                self.violate(8, "the tier has a row twice", f"{key} in {file}")
        if missing := [entry for entry in unmatched if entry.is_required]:
            self.violate(8, "a deleted row is not in the tier", missing)

    def check_layout(self, key, row, file):
        if key[0] in TABLES_WITH_TIME and "/month=" in file and f"/month={row[TIME_COLUMN]:%Y-%m}/" not in file:
            self.violate(8, "a row is in the folder of another month", row)
        if row["drover_raw"] is not None:
            self.violate(8, "a value does not fit its column in the tier", row)

    def check_entry(self, entry, row, file):
        has_mask = entry.is_masked() and all(row.get(column) == value for column, value in MASK.items())
        if entry.objection:
            self.violate(8, entry.objection, f"{entry} in {file}")
        elif entry.erasure and not has_mask and not self.is_admitted(entry.erasure, entry.operation, file):
            self.violate(8, "an erased person stays in the tier", f"{entry} in {file}, after {entry.erasure}")

    def is_admitted(self, erasure, purge, file):
        """Whether the certificate names the file. Compaction may have given that another name in its folder."""
        certificate = json.loads(self.terminal.read(f"data/certificates/op-{erasure.number}.json"))
        folders = {pathlib.Path(named["file"]).parent for named in certificate.get("tier_files", [])}
        return purge.is_expired and not erasure.is_verified and (self.folder / file).parent in folders

    def check_record(self, entries):
        state = self.files, [(each.status, each.is_expired) for each in self.model.operations], len(entries)
        if state == self.verified_state:
            return
        self.verified_state = state
        answer = self.terminal.ask("tier", "--verify", "--json")
        if answer.code != DONE:
            problems = [problem for tier in answer.json.get("tiers", []) for problem in tier["problems"]]
            self.violate(8, "drover tier --verify finds a problem", problems or answer)
            return
        counts = collections.Counter({table["table"]: table["rows"]
                                      for tier in answer.json["tiers"] for table in tier["tables"]})
        least = collections.Counter(entry.change.key[0] for entry in entries if entry.is_required)
        most = collections.Counter(entry.change.key[0] for entry in entries if entry.may_be_there())
        if find_duckdb():  # check_rows says more about a difference from the model
            least = most = collections.Counter(key[0] for key, _, _ in self.rows)
        if not least <= counts <= most:
            self.violate(8, "the counts of drover tier are wrong", f"{counts}, not {least} to {most}")

    @staticmethod
    def shapes(entries):
        for entry in entries:
            if entry.is_required:
                yield "the tier has rows"
            if entry.change.is_undone:
                yield "rows come back from the tier"
            elif entry.erasure and entry.operation.is_expired:
                yield "a certificate names files of the tier"
            elif entry.erasure:
                yield "a masked row stays in the tier" if entry.is_masked() else "an erased person leaves the tier"
