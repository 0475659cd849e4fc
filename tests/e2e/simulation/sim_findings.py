# SPDX-License-Identifier: Apache-2.0
"""The invariants, the ways in which a history can break them, and the faults that are known and not yet mended."""

INVARIANTS = {
    1: "No command changes or removes a held row.",
    2: "Nothing changes but what a confirmed, still wanted operation selects.",
    3: "The printed undo works until its date. After it, rows equal the model, and none is an orphan.",
    4: "An erased person neither returns nor can be read through any command, unless that erasure is rolled back.",
    5: 'Every "done", "verified" and count equals the model\'s.',
    6: "Whatever waits for a person shows in health, and nothing else does.",
    7: "A command does nothing lasting that its plan did not announce.",
    8: "The cold tier has each deleted row once, until the row is put back or its person is finally erased.",
}


class Violation(AssertionError):
    """`name` says in which way the invariant is broken. It is the same in every history that shows the fault."""

    def __init__(self, invariant, name, detail):
        super().__init__(f"invariant {invariant} ({INVARIANTS[invariant]})\n{name}: {detail}")
        self.invariant, self.name = invariant, name
