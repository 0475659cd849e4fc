-- SPDX-License-Identifier: Apache-2.0
-- Version 4: notes for the report, and the progress of each node's scan. `rest` is the share of the
-- node's work that is left, and `rest_before` what it was when the present pass began.
CREATE TABLE notes(
    id INTEGER PRIMARY KEY,
    op_id INTEGER NOT NULL,
    text TEXT NOT NULL,
    UNIQUE(op_id, text)
);
CREATE TABLE scans(
    op_id INTEGER NOT NULL,
    node TEXT NOT NULL,
    step_id INTEGER NOT NULL,
    pass INTEGER NOT NULL,
    rest_before REAL NOT NULL,
    rest REAL NOT NULL,
    left_ms INTEGER NOT NULL,
    PRIMARY KEY(op_id, node)
) WITHOUT ROWID;
