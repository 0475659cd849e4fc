# SPDX-License-Identifier: Apache-2.0
"""Faults that are known and not yet mended. The simulation counts them and goes on.

Each has the name of its violation, and the engine and the moves that show it. A test plays those moves, and fails once
the fault is gone."""
from sim_jobs import ERASURES, HOLDS, PURGES
from sim_steps import KILLS, add_hold, erase, purge, restore_a_row, roll_back

KILL_BEFORE_THE_DELETE = next(kill for kill in KILLS if "erase.begun" in kill)

KNOWN_FAULTS = {
    # The account has stayed without its addresses, so it looks like a newcomer's with the same id.
    "the repeat of an erasure that has met a hold ends with exit code 3": ("sqlite", [
        (add_hold, {"hold": HOLDS[0]}),
        (erase, {"job": ERASURES[0], "way": None}),
        (erase, {"job": ERASURES[0], "way": None})]),

    # Later operations are consulted only for a rollback that has already put rows back (queue/db/later.c).
    "the rollback of a batch in doubt undoes a later operation": ("sqlite", [
        (purge, {"job": PURGES[0], "way": KILL_BEFORE_THE_DELETE}),
        (purge, {"job": PURGES[0], "way": None}),
        (roll_back, {"which": 1, "way": None})]),

    # A rollback counts anew. The row is rightly left alone, but the totals no longer say that it was put back once.
    "a rollback forgets the restore of a row that was deleted again": ("sqlite", [
        (purge, {"job": PURGES[0], "way": None}),
        (restore_a_row, {"which": 0, "row": 0, "way": None}),
        (purge, {"job": PURGES[0], "way": None}),
        (roll_back, {"which": 1, "way": None})]),
}
