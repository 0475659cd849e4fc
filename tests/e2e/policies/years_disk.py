# SPDX-License-Identifier: Apache-2.0
"""Measures each part of a data folder every night, and finds those that keep growing. For test_three_years.py."""
import collections
import contextlib
import re
import sqlite3

# Anything that each night leaves behind is at least one row, file or short line.
GROWTH_MAX = {"rows": 0.4, "files": 0.1, "bytes": 40}
RUNS_KEPT = 1000  # of each policy
# The bytes of queue.db grow with its totals, and the catalog's log with each start of a daemon.
ALWAYS_SHOWN = ("queue.db totals", "queue.db", "cluster")
# The proof of an erasure or a legal hold is kept for good.
# So are the audit, the certificate of a purge with children, and one bit for each pruned operation.
PROOFS = ("queue.db erasures", "queue.db erasure_keys", "queue.db legal_holds", "certificates",
          "queue.db pruned_numbers", "queue.db audit")


def measure(data):
    """Counts by (part, unit). SQLite reuses the free pages of queue.db, so its tables are measured."""
    sizes = collections.Counter()
    for path in data.rglob("*"):
        if path.is_file() and not path.name.startswith("queue.db"):
            part = re.sub(r"\d+", "N", path.relative_to(data).parts[0])
            sizes.update({(part, "files"): 1, (part, "bytes"): path.stat().st_size})
    with contextlib.closing(sqlite3.connect(f"file:{data}/queue.db?mode=ro", uri=True)) as queue:
        for [table] in queue.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall():
            [sizes[f"queue.db {table}", "rows"]] = queue.execute(f"SELECT count(*) FROM {table}").fetchone()
        [sizes["queue.db", "bytes"]] = queue.execute(
            "SELECT (page_count - freelist_count) * page_size"
            " FROM pragma_page_count, pragma_freelist_count, pragma_page_size").fetchone()
    return sizes


def find_growth(nights, first, window):
    """Compares the smallest sizes in a window from night `first` with those in the last one, so that a legal hold or
    the weekly cleanup does not count. Yields the part, its unit, its size and its growth in a night."""
    distance = len(nights) - window - first
    for key in sorted(nights[-1]):
        early = min(sizes[key] for sizes in nights[first:first + window])
        late = min(sizes[key] for sizes in nights[-window:])
        noise = early / first / 2  # half the growth of a part from which nothing is ever removed
        if (late - early) / distance > max(GROWTH_MAX[key[1]], noise) or key[0] in ALWAYS_SHOWN:
            yield *key, late, (late - early) / distance


def is_expected(part, size, policies):
    if part == "queue.db policy_runs":
        return size <= RUNS_KEPT * policies
    return part in (*ALWAYS_SHOWN, *PROOFS)
