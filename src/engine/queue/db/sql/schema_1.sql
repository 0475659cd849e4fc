-- SPDX-License-Identifier: Apache-2.0
-- Version 1. steps_ready serves leasing: per operation, stage and node in order of priority and
-- age, only steps that may go. Long texts are stored apart from the operation's row, which is
-- rewritten with every completion. The ids of an operation's steps are contiguous from first_step,
-- which makes walking them a range of the primary key. steps_view shows the columns of the
-- requirement by their names.
CREATE TABLE operations(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    operation_group TEXT NOT NULL UNIQUE,
    kind TEXT NOT NULL,
    target TEXT NOT NULL,
    store_url TEXT NOT NULL,
    tuning_version INTEGER NOT NULL DEFAULT 1,
    priority INTEGER NOT NULL,
    per_node INTEGER NOT NULL DEFAULT 0,
    wish INTEGER NOT NULL,
    wish_by TEXT NOT NULL,
    wish_reason TEXT NOT NULL DEFAULT '',
    is_rolling_back INTEGER NOT NULL DEFAULT 0,
    irreversible INTEGER NOT NULL,
    plan_hash INTEGER NOT NULL,
    archive_days INTEGER NOT NULL,
    archive_until INTEGER NOT NULL DEFAULT 0,
    archive_expired INTEGER NOT NULL DEFAULT 0,
    idempotency_key TEXT UNIQUE,
    waiting TEXT NOT NULL DEFAULT '',
    created_at INTEGER NOT NULL,
    started_at INTEGER NOT NULL DEFAULT 0,
    ended_at INTEGER NOT NULL DEFAULT 0,
    progress_at INTEGER NOT NULL DEFAULT 0,
    steps INTEGER NOT NULL DEFAULT 0,
    first_step INTEGER NOT NULL DEFAULT 0,
    items_estimated INTEGER NOT NULL DEFAULT 0,
    items_done INTEGER NOT NULL DEFAULT 0,
    items_undone INTEGER NOT NULL DEFAULT 0,
    items_conflict INTEGER NOT NULL DEFAULT 0,
    steps_created INTEGER NOT NULL DEFAULT 0,
    steps_leased INTEGER NOT NULL DEFAULT 0,
    steps_waiting INTEGER NOT NULL DEFAULT 0,
    steps_unknown INTEGER NOT NULL DEFAULT 0,
    steps_failed INTEGER NOT NULL DEFAULT 0,
    steps_processed INTEGER NOT NULL DEFAULT 0,
    steps_cancelled INTEGER NOT NULL DEFAULT 0,
    steps_undoing INTEGER NOT NULL DEFAULT 0,
    steps_undone INTEGER NOT NULL DEFAULT 0,
    steps_undo_failed INTEGER NOT NULL DEFAULT 0
);
CREATE TABLE texts(
    op_id INTEGER PRIMARY KEY,
    request_json TEXT NOT NULL,
    summary_json TEXT,
    tuning_json TEXT
);
CREATE INDEX operations_active ON operations(priority DESC, id) WHERE ended_at = 0;
CREATE TABLE stages(
    op_id INTEGER NOT NULL,
    stage INTEGER NOT NULL,
    open INTEGER NOT NULL,
    undo_open INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY(op_id, stage)
) WITHOUT ROWID;
CREATE TABLE lanes(
    op_id INTEGER NOT NULL,
    node TEXT NOT NULL,
    PRIMARY KEY(op_id, node)
) WITHOUT ROWID;
CREATE TABLE steps(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    op_id INTEGER NOT NULL,
    kind INTEGER NOT NULL,
    status INTEGER NOT NULL DEFAULT 0,
    is_undo INTEGER NOT NULL DEFAULT 0,
    ready INTEGER NOT NULL DEFAULT 1,
    touched INTEGER NOT NULL DEFAULT 0,
    needs_probe INTEGER NOT NULL DEFAULT 0,
    stage INTEGER NOT NULL,
    priority INTEGER NOT NULL,
    node TEXT NOT NULL,
    query TEXT NOT NULL,
    rollback_query TEXT,
    cleanup TEXT,
    title TEXT NOT NULL,
    wait_for_id INTEGER NOT NULL DEFAULT 0,
    rollback_wait_for_id INTEGER NOT NULL DEFAULT 0,
    tries INTEGER NOT NULL DEFAULT 0,
    deaths INTEGER NOT NULL DEFAULT 0,
    estimated INTEGER NOT NULL DEFAULT 0,
    done INTEGER NOT NULL DEFAULT 0,
    undone INTEGER NOT NULL DEFAULT 0,
    conflicts INTEGER NOT NULL DEFAULT 0,
    archive_bytes INTEGER NOT NULL DEFAULT 0,
    archive_frames INTEGER NOT NULL DEFAULT 0,
    undo_position INTEGER NOT NULL DEFAULT 0,
    pass INTEGER NOT NULL DEFAULT 0,
    cursor BLOB,
    created_at INTEGER NOT NULL,
    updated_at INTEGER NOT NULL,
    next_attempt_at INTEGER NOT NULL DEFAULT 0,
    duration_ms INTEGER NOT NULL DEFAULT 0,
    lease_token INTEGER NOT NULL DEFAULT 0,
    lease_until INTEGER NOT NULL DEFAULT 0,
    lease_owner TEXT NOT NULL DEFAULT '',
    last_error TEXT NOT NULL DEFAULT ''
);
CREATE INDEX steps_ready ON steps(op_id, stage, node, priority DESC, id) WHERE status = {created}
    AND ready = 1;
CREATE INDEX steps_undo ON steps(op_id, stage, node, id) WHERE status = {undoing};
CREATE INDEX steps_held ON steps(status, next_attempt_at) WHERE status IN ({leased}, {waiting},
    {unknown});
CREATE INDEX steps_stuck ON steps(op_id, status) WHERE status IN ({failed}, {undo_failed});
CREATE INDEX steps_waited ON steps(wait_for_id) WHERE wait_for_id <> 0;
CREATE TABLE cleanups(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    op_id INTEGER NOT NULL,
    step_id INTEGER NOT NULL UNIQUE,
    node TEXT NOT NULL,
    store_url TEXT NOT NULL,
    command TEXT NOT NULL,
    is_done INTEGER NOT NULL DEFAULT 0,
    tries INTEGER NOT NULL DEFAULT 0,
    last_error TEXT NOT NULL DEFAULT ''
);
CREATE TABLE removals(
    op_id INTEGER PRIMARY KEY,
    first_id INTEGER NOT NULL,
    upto_id INTEGER NOT NULL
);
CREATE TABLE audit(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    op_id INTEGER NOT NULL,
    at INTEGER NOT NULL,
    by TEXT NOT NULL,
    what TEXT NOT NULL
);
CREATE INDEX audit_op ON audit(op_id, id);
CREATE VIEW steps_view AS SELECT s.id, s.node, s.query, s.rollback_query, nullif(s.wait_for_id, 0)
    AS wait_for_id, nullif(s.rollback_wait_for_id, 0) AS rollback_wait_for_id, o.operation_group,
    s.tries, CASE s.status WHEN {created} THEN 'created' WHEN {leased} THEN 'leased' WHEN {waiting}
    THEN 'waiting' WHEN {unknown} THEN 'unknown' WHEN {failed} THEN 'failed' WHEN {processed} THEN
    'processed' WHEN {cancelled} THEN 'cancelled' WHEN {undoing} THEN 'undoing' WHEN {undone} THEN
    'undone' ELSE 'undo_failed' END AS status, s.created_at, s.updated_at, s.duration_ms AS
    duration, s.stage, s.title, s.estimated, s.done, s.undone, s.last_error FROM steps s JOIN
    operations o ON o.id = s.op_id;
