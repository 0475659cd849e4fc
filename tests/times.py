# SPDX-License-Identifier: Apache-2.0
"""Tables of what each test and build took, and how it ended. The costliest come first.

LATEST has the runs in this checkout. COMMITTED is a copy of it from a whole `make test-all`, and sets the order."""
import csv
from pathlib import Path

LATEST, COMMITTED = Path("build/test-times.tsv"), Path("tests/times.tsv")
COLUMNS = ("name", "wall_seconds", "cpu_seconds", "outcome", "cases")


def read(path):
    """Maps each name to its row. A missing file has no rows."""
    if not path.exists():
        return {}
    with path.open() as file:
        return {row["name"]: row for row in csv.DictReader(file, delimiter="\t") if None not in row.values()}


def keep(tasks, path):
    """Updates the rows of these tasks, and keeps those of other runs. A task that did not end is "unrun"."""
    rows = read(path)
    for task in tasks:
        row = rows.setdefault(task.name, {"name": task.name, "wall_seconds": 0, "cpu_seconds": 0})
        row.update(outcome=task.outcome or "unrun", cases=task.cases)
        if task.measured:
            row["wall_seconds"], row["cpu_seconds"] = (f"{seconds:.1f}" for seconds in task.measured)
    with path.open("w") as file:
        writer = csv.DictWriter(file, COLUMNS, delimiter="\t", lineterminator="\n")
        writer.writeheader()
        writer.writerows(sorted(rows.values(), key=lambda row: -float(row["cpu_seconds"])))


def find_unfinished(path):
    """The names of the tasks that failed or were not run, each at its latest attempt."""
    return {name for name, row in read(path).items() if row["outcome"] not in ("ok", "skip")}
