PRAGMA application_id=1146246737;
PRAGMA user_version=11;
PRAGMA journal_mode=wal;
CREATE TABLE audit(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    op_id INTEGER NOT NULL,
    at INTEGER NOT NULL,
    by TEXT NOT NULL,
    what TEXT NOT NULL
, event TEXT
, step_id INTEGER NOT NULL DEFAULT 0
, items INTEGER NOT NULL DEFAULT 0
, mark TEXT NOT NULL DEFAULT ''
);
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
CREATE TABLE erasure_keys(id INTEGER PRIMARY KEY, hash_key TEXT NOT NULL);
CREATE TABLE erasures(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    op_id INTEGER NOT NULL,
    people INTEGER NOT NULL,
    received_at INTEGER NOT NULL,
    due_at INTEGER NOT NULL,
    started_at INTEGER NOT NULL,
    done_at INTEGER NOT NULL,
    final_at INTEGER NOT NULL,
    closed_at INTEGER NOT NULL,
    rolled_back INTEGER NOT NULL DEFAULT 0,
    traced INTEGER NOT NULL DEFAULT 0,
    hash_key TEXT NOT NULL,
    places_json TEXT NOT NULL,
    hashes_json TEXT NOT NULL
);
CREATE TABLE failures(
    id INTEGER PRIMARY KEY,
    op_id INTEGER NOT NULL,
    step_id INTEGER NOT NULL,
    at INTEGER NOT NULL,
    is_undo INTEGER NOT NULL
);
CREATE TABLE heartbeats(
    worker TEXT PRIMARY KEY,
    started_at INTEGER NOT NULL,
    seen_at INTEGER NOT NULL,
    has_ended INTEGER NOT NULL DEFAULT 0
) WITHOUT ROWID;
CREATE TABLE installation(id TEXT NOT NULL);
CREATE TABLE lanes(
    op_id INTEGER NOT NULL,
    node TEXT NOT NULL, history TEXT NOT NULL DEFAULT '',
    PRIMARY KEY(op_id, node)
) WITHOUT ROWID;
CREATE TABLE left_out(op_id INTEGER NOT NULL, step_id INTEGER NOT NULL, items INTEGER NOT NULL,
    PRIMARY KEY(op_id, step_id));
CREATE TABLE legal_holds(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    name TEXT NOT NULL,
    store_url TEXT NOT NULL,
    identity_words TEXT NOT NULL,
    selection TEXT NOT NULL,
    reason TEXT NOT NULL,
    items INTEGER NOT NULL,
    added_by TEXT NOT NULL,
    added_at INTEGER NOT NULL,
    released_by TEXT NOT NULL DEFAULT '',
    released_at INTEGER NOT NULL DEFAULT 0,
    release_reason TEXT NOT NULL DEFAULT ''
);
CREATE TABLE notes(
    id INTEGER PRIMARY KEY,
    op_id INTEGER NOT NULL,
    text TEXT NOT NULL, code TEXT,
    UNIQUE(op_id, text)
);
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
    c0 INTEGER NOT NULL DEFAULT 0,
    c1 INTEGER NOT NULL DEFAULT 0,
    c2 INTEGER NOT NULL DEFAULT 0,
    c3 INTEGER NOT NULL DEFAULT 0,
    c4 INTEGER NOT NULL DEFAULT 0,
    c5 INTEGER NOT NULL DEFAULT 0,
    c6 INTEGER NOT NULL DEFAULT 0,
    c7 INTEGER NOT NULL DEFAULT 0,
    c8 INTEGER NOT NULL DEFAULT 0,
    c9 INTEGER NOT NULL DEFAULT 0
, lanes INTEGER NOT NULL DEFAULT 0
, atomic INTEGER NOT NULL DEFAULT 0
, give_up_s INTEGER NOT NULL DEFAULT 0
, no_return_from INTEGER NOT NULL DEFAULT 0
, rollback_to INTEGER NOT NULL DEFAULT 0
, pause_cause TEXT NOT NULL DEFAULT ''
, waiting_cause TEXT NOT NULL DEFAULT ''
, waiting_brake TEXT NOT NULL DEFAULT ''
, uid TEXT NOT NULL DEFAULT ''
, is_uid_used INTEGER NOT NULL DEFAULT 0
, has_new_url INTEGER NOT NULL DEFAULT 0
, manifest_ended_at INTEGER
, undo_round INTEGER NOT NULL DEFAULT 0
, is_recheck_due INTEGER NOT NULL DEFAULT 0
, rechecks INTEGER NOT NULL DEFAULT 0
, items_misfit INTEGER NOT NULL DEFAULT 0
, items_damaged INTEGER NOT NULL DEFAULT 0
, origin_installation TEXT NOT NULL DEFAULT ''
, origin_op INTEGER NOT NULL DEFAULT 0
, step_shift INTEGER NOT NULL DEFAULT 0
, source_op INTEGER NOT NULL DEFAULT 0
, wanted_since INTEGER NOT NULL DEFAULT 0
, owner INTEGER NOT NULL DEFAULT 0
, archive_url TEXT NOT NULL DEFAULT ''
, has_password INTEGER NOT NULL DEFAULT 1
, parent_id INTEGER NOT NULL DEFAULT 0
, parent_step INTEGER NOT NULL DEFAULT 0
, items_left_out INTEGER NOT NULL DEFAULT 0
, redacted_at INTEGER NOT NULL DEFAULT 0
);
CREATE TABLE policies(
    name TEXT PRIMARY KEY,
    lineage INTEGER NOT NULL,        
    version INTEGER NOT NULL,        
    source TEXT NOT NULL,            
    is_removed INTEGER NOT NULL,
    definition TEXT NOT NULL,        
    job TEXT NOT NULL,               
    accepted TEXT NOT NULL,          
    halt TEXT NOT NULL,              
    halt_by TEXT NOT NULL,
    halt_reason TEXT NOT NULL,
    halt_at INTEGER NOT NULL,
    first_seen_at INTEGER NOT NULL,
    due_upto INTEGER NOT NULL,       
    success_at INTEGER NOT NULL,
    waiting_since INTEGER NOT NULL,  
    measured_at INTEGER NOT NULL,    
    oldest_overdue INTEGER NOT NULL, 
    overdue_since INTEGER NOT NULL   
);
CREATE TABLE policy_facts(name TEXT PRIMARY KEY, value TEXT NOT NULL);
CREATE TABLE policy_runs(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    lineage INTEGER NOT NULL,
    policy TEXT NOT NULL,            
    status TEXT NOT NULL,
    is_manual INTEGER NOT NULL,
    is_success INTEGER NOT NULL,
    started_by TEXT NOT NULL,
    definition TEXT NOT NULL,
    job TEXT NOT NULL,
    cause TEXT NOT NULL,             
    code TEXT NOT NULL,              
    reason TEXT NOT NULL,
    approved_by TEXT NOT NULL,
    allowed INTEGER NOT NULL,        
    holder TEXT NOT NULL,            
    seen_at INTEGER NOT NULL,        
    tries INTEGER NOT NULL,
    op_id INTEGER NOT NULL,
    due_at INTEGER NOT NULL,
    started_at INTEGER NOT NULL,
    ended_at INTEGER NOT NULL,       
    cutoff INTEGER NOT NULL,
    oldest_overdue INTEGER NOT NULL,
    planned INTEGER NOT NULL,
    items INTEGER NOT NULL,
    held INTEGER NOT NULL
);
CREATE TABLE removals(
    op_id INTEGER PRIMARY KEY,
    first_id INTEGER NOT NULL,
    upto_id INTEGER NOT NULL
);
CREATE TABLE rollbacks(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    op_id INTEGER NOT NULL,
    trigger TEXT NOT NULL,
    by TEXT NOT NULL,
    reason TEXT NOT NULL,
    to_step INTEGER NOT NULL,
    started_at INTEGER NOT NULL,
    ended_at INTEGER NOT NULL DEFAULT 0,
    steps INTEGER NOT NULL,
    undone_before INTEGER NOT NULL,
    undone INTEGER NOT NULL DEFAULT 0,
    worked_ms INTEGER NOT NULL DEFAULT 0,
    first_error TEXT NOT NULL DEFAULT ''
, is_cleanup INTEGER
, is_incomplete INTEGER NOT NULL DEFAULT 0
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
CREATE TABLE slices(op_id INTEGER NOT NULL, number INTEGER NOT NULL, text TEXT NOT NULL,
    PRIMARY KEY(op_id, number));
CREATE TABLE stages(
    op_id INTEGER NOT NULL,
    stage INTEGER NOT NULL,
    open INTEGER NOT NULL,
    undo_open INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY(op_id, stage)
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
, failing_since INTEGER NOT NULL DEFAULT 0
, last_error_code TEXT NOT NULL DEFAULT ''
, misfits INTEGER NOT NULL DEFAULT 0
, damaged INTEGER NOT NULL DEFAULT 0
);
CREATE TABLE texts(
    op_id INTEGER PRIMARY KEY,
    request_json TEXT NOT NULL,
    summary_json TEXT,
    tuning_json TEXT
, store_identity TEXT NOT NULL DEFAULT ''
, store_hosts TEXT NOT NULL DEFAULT ''
, undo_fit TEXT
);
CREATE INDEX operations_active ON operations(priority DESC, id) WHERE ended_at = 0;
CREATE INDEX steps_ready ON steps(op_id, stage, node, priority DESC, id) WHERE status = 0
    AND ready = 1;
CREATE INDEX steps_undo ON steps(op_id, stage, node, id) WHERE status = 7;
CREATE INDEX steps_held ON steps(status, next_attempt_at) WHERE status IN (1, 2,
    3);
CREATE INDEX steps_stuck ON steps(op_id, status) WHERE status IN (4, 9);
CREATE INDEX steps_waited ON steps(wait_for_id) WHERE wait_for_id <> 0;
CREATE INDEX audit_op ON audit(op_id, id);
CREATE VIEW steps_view AS SELECT s.id, s.node, s.query, s.rollback_query, nullif(s.wait_for_id, 0)
    AS wait_for_id, nullif(s.rollback_wait_for_id, 0) AS rollback_wait_for_id, o.operation_group,
    s.tries, CASE s.status WHEN 0 THEN 'created' WHEN 1 THEN 'leased' WHEN 2
    THEN 'waiting' WHEN 3 THEN 'unknown' WHEN 4 THEN 'failed' WHEN 5 THEN
    'processed' WHEN 6 THEN 'cancelled' WHEN 7 THEN 'undoing' WHEN 8 THEN
    'undone' ELSE 'undo_failed' END AS status, s.created_at, s.updated_at, s.duration_ms AS
    duration, s.stage, s.title, s.estimated, s.done, s.undone, s.last_error FROM steps s JOIN
    operations o ON o.id = s.op_id;
CREATE INDEX rollbacks_op ON rollbacks(op_id, id);
CREATE INDEX rollbacks_open ON rollbacks(op_id) WHERE ended_at = 0;
CREATE INDEX rollbacks_at ON rollbacks(started_at);
CREATE INDEX failures_at ON failures(at);
CREATE INDEX operations_reading ON operations(source_op) WHERE source_op > 0 AND ended_at = 0;
CREATE INDEX operations_children ON operations(parent_id, parent_step) WHERE parent_id > 0;
CREATE INDEX erasures_op ON erasures(op_id);
CREATE INDEX erasures_closed ON erasures(closed_at);
CREATE INDEX policies_version ON policies(version);
CREATE INDEX policies_lineage ON policies(lineage);
CREATE INDEX policy_runs_lineage ON policy_runs(lineage, id);
CREATE INDEX policy_runs_op ON policy_runs(op_id);
CREATE INDEX policy_runs_ended ON policy_runs(ended_at);
CREATE INDEX policy_runs_resumable ON policy_runs(op_id) WHERE status IN ('stopped', 'blocked');
CREATE INDEX operations_imported ON operations(id) WHERE origin_installation<>'';
