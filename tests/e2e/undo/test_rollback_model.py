#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_rollback_twin long
"""A model of the rollback: [SEED=N] test_rollback_model.py BUILD [--long] [KIND...]

Each seed draws tables, purges them, changes the database or the archive, and rolls back one or more times. After each
rollback, every deleted row must be equal or listed, nothing else may have changed, and the exit code must say so."""
import json
import os
import pathlib
import random
import sys
from collections import Counter

import paths  # noqa: F401
from rollback_tables import Tables
from family_shop import Backup, Site, SqlError
from harness import ALL, BLOCKED, DROVER, IS_LONG, KILLED, ROLLED_BACK, accept, case, run_cases, same, start_over

COUNTS = ("undone", "conflicts", "misfits", "damaged")
PURGE_POINTS = {False: ["archive.put.synced", "erase.after", "worker.saved"],
                True: ["archive.put.synced", "family.changed", "family.committed"]}
ROLLBACK_POINTS = {False: ["restore.before", "restore.after"], True: ["family.changed", "family.committed"]}


def shape(table, row, leave_out=()):
    """What must be equal in a row, under the archived names of today's columns."""
    return tuple((column, float(row[column]) if column in table.numbers and row[column] else row[column])
                 for column in table.columns if column not in leave_out)


class Trial:
    def __init__(self, site, seed):
        self.site, self.draw = site, random.Random(seed)
        self.with_children = seed % 2 == 1
        self.tables = Tables(site, self.draw, self.with_children)
        self.story, self.is_damaged, self.has_options = [], False, False

    def run(self, *words, **env):
        process = self.site.start(*words, **env)
        out, errors = process.communicate(timeout=600)
        self.story.append(f"{' '.join(words[5 * (words[0] == 'sql'):])} {env or ''}: {process.returncode}")
        self.errors = errors
        return process.returncode, out

    def run_with_kill(self, points, *words):
        point = f"{self.draw.choice(points[self.with_children])}@{self.draw.randint(1, 5)}"
        return self.run(*words, DROVER_FAULT=f"{point}=kill")[0]

    def files(self):
        return {path: path.read_bytes() for folder in ("archive", "certificates")
                for path in pathlib.Path(self.site.data, folder).rglob("*") if path.is_file()}

    def purge(self):
        """A purge that is killed is sometimes left half done."""
        words = ["sql", "purge", "--url", self.site.url, "--yes", "--table", "t0", "--where", "due = 1", "--allow-scan",
                 "--batch-min", "1", "--batch-max", self.draw.choice(["3", "8", "30"]), "--idempotency-key", "k",
                 *(["--with-children", *self.tables.relations()] if self.with_children else ["--allow-no-key"])]
        before = self.tables.read()
        code = self.run_with_kill(PURGE_POINTS, *words) if self.draw.random() < 0.4 else KILLED
        self.is_half_done = code == KILLED and len(self.story) > 0 and self.draw.random() < 0.4
        if code == KILLED and not self.is_half_done:
            code = self.run(*words)[0]
        assert code == 0 or self.is_half_done, self.errors
        after = self.tables.read()
        self.deleted, self.reset = {}, {}
        for table, rows in before.items():
            left = {row["id"]: row for row in after[table]} if table.has_key else {}
            gone = Counter(tuple(row.items()) for row in rows) - Counter(tuple(row.items()) for row in after[table])
            self.deleted[table] = [dict(row) for row in gone.elements() if dict(row)["id"] not in left]
            self.reset[table] = {row["id"]: row for row in rows if left.get(row["id"], row) != row}

    def flip_bit(self):
        path = max((p for p in self.files() if p.suffix == ".dra"), key=lambda p: p.name)
        image = bytearray(path.read_bytes())
        at = self.draw.randrange(len(image) // 3, len(image))
        image[at] ^= 1 << self.draw.randrange(8)
        path.write_bytes(image)
        self.is_damaged = True
        self.story.append(f"flipped a bit at {at} of {len(image)}")

    def change(self):
        for change in self.draw.choices(Tables.CHANGES, k=self.draw.choice([0, 1, 2, 3, 5])):
            table = self.draw.choice(self.tables.all)
            if self.is_half_done and change in (Tables.take_keys, Tables.rename_table, Tables.rename_column):
                continue  # they would hide whether the last batch was committed
            self.story.append(f"{change.__name__} {table.archived}")
            change(self.tables, table, self.deleted[table])
        if self.draw.random() < 0.2 and not self.is_half_done:
            self.flip_bit()

    def lose_rows(self):
        """As a restore of the server would. Only tables without children lose rows, so that nothing cascades."""
        parents = {parent for table in self.tables.all for parent, _ in table.links.values()}
        for table in (t for t in self.tables.all if t not in parents):
            for row in self.deleted[table][::3] if table.has_key else ():
                self.site.db.query(f"DELETE FROM {table.name} WHERE id = '{row['id']}'")
        self.story.append("lost rows")

    # ---- the checks ----

    def check_table(self, table, earlier, now, lines):
        """Returns the deleted rows that are not back."""
        loose = table.loose if self.has_options else ()
        resettable = [column for column, (_, rule) in table.links.items() if rule == "SET NULL"]
        # A row that was reset first and deleted later may be back without its reference, which is then listed.
        whole = {shape(table, {**row, column: None}, loose): row
                 for row in self.deleted[table] for column in resettable}
        unlinked = [row["id"] for row in now if shape(table, row, loose) in whole]
        earlier, now = ([whole.get(shape(table, row, loose), row) for row in rows] for rows in (earlier, now))
        wanted = Counter(shape(table, row, loose) for row in self.deleted[table])
        stayed = Counter(shape(table, row, loose) for row in self.strangers[table])
        was, found = (Counter(shape(table, row, loose) for row in rows) for rows in (earlier, now))
        references = {shape(table, {**row, **{c: self.reset[table][row["id"]][c] for c in resettable}}, loose)
                      for row in earlier if row["id"] in self.reset[table]}
        same([row for row in was - found if dict(row)["id"] not in self.reset[table]], [], f"lost by {table.name}")
        same([row for row in found - was if row not in references and found[row] > wanted[row] + stayed[row]], [],
             f"rows of {table.name} that were altered or doubled")
        out = wanted - (found - (Counter() if table.has_key else stayed))
        missing = [dict(row) for row in out.elements()]
        ids = Counter([*unlinked, *(row["id"] for row in missing)])
        ids.update(row["id"] for row in now if row["id"] in self.reset[table]
                   and any(row[c] != self.reset[table][row["id"]][c] for c in resettable))
        if table.has_key:
            keys = Counter(str(line["key"]["id"]) for line in lines)
            same(keys - ids, Counter(), f"rows of {table.name} that are listed although they are back")
            same(Counter() if self.is_damaged else ids - keys, Counter(), f"rows of {table.name} that are not listed")
        return missing

    def check_needless_losses(self, missing, earlier):
        """A row that nothing hinders must be back, and no row may have come back under another row's parent."""
        lost = {(table, row["id"]) for table, rows in missing.items() for row in rows}
        for table, rows in self.deleted.items():
            taken = {row["id"] for row in earlier[table]} if table.has_key else ()
            is_hindered = self.is_damaged or table.may_refuse or (table.options and not self.has_options)
            for row in missing[table]:
                has_lost_parent = any((parent, row[column]) in lost for column, (parent, _) in table.links.items())
                assert is_hindered or has_lost_parent or row["id"] in taken, f"{table.name} lacks {row}"
            known = {row["id"] for row in earlier[table]}
            for row in rows if table.has_key and not self.is_damaged else ():
                if (table, row["id"]) not in lost and row["id"] not in known:
                    assert not any((parent, row[c]) in lost and rule != "SET NULL" for c, (parent, rule)
                                   in table.links.items()), f"{table.name} {row} came back without its parent"

    def is_ambiguous(self):
        """Without a key and one of its columns, a row that is back cannot be told from another, and is listed."""
        return any(not table.has_key and "price" not in table.columns for table in self.tables.all)

    def check(self, code, earlier):
        items = json.loads(self.site.drover("status", "1", "--json"))["items"]
        lines, now = self.site.listed(), self.tables.read()
        same(code, BLOCKED if any(items[count] for count in COUNTS[1:]) else 0, f"exit code of {items}\n{self.errors}")
        for fate, count in zip(("conflict", "misfit", "damaged"), COUNTS[1:]):
            same(sum(line["items"] for line in lines if line["fate"] == fate), items[count], f"listed as {fate}")
        missing = {t: self.check_table(t, earlier[t], now[t], [line for line in lines if line["key"] is not None
                                                               and line["table"].split(".")[-1] == t.archived])
                   for t in self.tables.all}
        deleted, out = (sum(map(len, rows.values())) for rows in (self.deleted, missing))
        references = sum(line["items"] for line in lines if line.get("reference"))
        counted = sum(items[count] for count in COUNTS) - references
        if self.is_half_done and self.is_ambiguous():  # so are the rows of a batch that may not have been committed
            counted = max(counted - items["conflicts"], min(counted, deleted))
        same((items["done"], counted), (deleted, deleted), f"sum of {items}")
        unsure = items["damaged"] + (items["conflicts"] if self.is_ambiguous() else 0)
        assert items["undone"] <= deleted - out <= items["undone"] + unsure, (deleted - out, items, lines[:3])
        assert self.is_damaged or not items["damaged"], lines
        self.check_needless_losses(missing, earlier)
        return items

    # ---- rollbacks ----

    def words(self):
        narrowed = [f"{t.archived}.price" for t in self.tables.all if "price" in t.loose]
        return ["rollback", "1", "--yes", *accept(self.site, "retyped-column", *narrowed),
                *(o for t in self.tables.all for o in t.options if self.has_options)]

    def dry_run(self):
        rows, files = self.tables.read(), self.files()
        code, out = self.run(*self.words(), "--dry-run", "--json")
        assert code in (0, BLOCKED), self.errors
        assert self.tables.read() == rows, "a dry run has changed rows"
        assert self.files() == files, "a dry run has changed a file"
        return json.loads(out)["items"]

    def roll_back(self):
        earlier = self.tables.read()
        promised = self.dry_run()
        code = self.run_with_kill(ROLLBACK_POINTS, *self.words()) if self.draw.random() < 0.3 else KILLED
        items = self.check(self.run(*self.words())[0] if code == KILLED else code, earlier)
        # Rows of different batches meet in a new unique index only when they are really written.
        if not any(line.startswith("add_unique_index") for line in self.story) and not self.is_ambiguous():
            same([promised[count] for count in COUNTS], [items[count] for count in COUNTS], "the dry run's counts")

    def play(self):
        self.purge()
        self.change()
        self.strangers = self.tables.read()
        self.has_options = self.draw.random() < 0.5
        self.roll_back()
        if self.draw.random() < 0.6:
            self.has_options = True
            self.lose_rows()
            self.roll_back()

    def fail_over(self):
        """The server loses what a killed rollback has put back, and the same round goes on."""
        self.purge()
        self.strangers = self.tables.read()
        backup = Backup(self.site)
        code = self.run("rollback", "1", "--yes", DROVER_FAULT="worker.saved@3=kill")[0]
        backup.restore()
        verb = "run" if code == KILLED and self.site.server else "rollback"
        same_file = () if self.site.server else ("--url", self.site.url, "--same-database")
        code = self.run(verb, "1", "--yes", *same_file)[0]
        self.check(0 if (verb, code) == ("run", ROLLED_BACK) else code, self.strangers)


def play(site, seeds, method):
    failures = []
    for seed in map(int, os.environ["SEED"].split(",")) if "SEED" in os.environ else seeds:
        start_over(site)
        trial = Trial(site, seed)
        try:
            method(trial)
        except (AssertionError, SqlError) as error:
            failures.append("\n  ".join([f"SEED={seed}: {error}", *trial.story]))
    assert not failures, "\n".join(failures)


@case(*ALL)
def test_every_row_is_equal_or_listed(site):
    first = 1000 * ALL.index(site.kind)
    play(site, range(first, first + (200 if IS_LONG else 10)), Trial.play)


@case("sqlite", "postgres", long=ALL)
def test_rows_that_a_failover_lost_come_back(site):
    play(site, range(6 if IS_LONG else 2), Trial.fail_over)


def open_site(kind, folder):
    return Site(DROVER, kind, folder)


sys.exit(run_cases(open_site))
