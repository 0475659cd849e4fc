PRAGMA application_id=1146246737;
PRAGMA user_version=12;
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
, verdict INTEGER NOT NULL DEFAULT 0, covered_by INTEGER NOT NULL DEFAULT 0, must_verify INTEGER NOT NULL DEFAULT 0, has_held INTEGER NOT NULL DEFAULT 0);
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
CREATE TABLE op_figures(op_id INTEGER NOT NULL PRIMARY KEY, figures TEXT NOT NULL);
CREATE TABLE op_tallies(
    op_id INTEGER NOT NULL,
    tally_key INTEGER NOT NULL,
    started_at INTEGER NOT NULL,
    ended_at INTEGER NOT NULL,
    items INTEGER NOT NULL,
    put_back INTEGER NOT NULL,
    estimated INTEGER NOT NULL,
    PRIMARY KEY(op_id, tally_key)
) WITHOUT ROWID;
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
, revision INTEGER NOT NULL DEFAULT 0
, summary_stamp INTEGER NOT NULL DEFAULT 0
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
CREATE TABLE pruned_numbers(block INTEGER NOT NULL PRIMARY KEY, bits INTEGER NOT NULL);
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
CREATE TABLE tally_keys(
    tally_key INTEGER NOT NULL PRIMARY KEY,
    store_url TEXT NOT NULL,
    table_name TEXT NOT NULL,
    target TEXT NOT NULL,
    action TEXT NOT NULL,
    noun TEXT NOT NULL,
    policy TEXT NOT NULL,
    status TEXT NOT NULL,
    redacted_at INTEGER NOT NULL DEFAULT 0
);
CREATE TABLE term_blocks(
    term INTEGER NOT NULL,
    block INTEGER NOT NULL,
    bits INTEGER NOT NULL,
    PRIMARY KEY(term, block)
) WITHOUT ROWID;
CREATE TABLE terms(id INTEGER PRIMARY KEY, kind TEXT NOT NULL, text TEXT NOT NULL, UNIQUE(kind, text));
CREATE TABLE texts(
    op_id INTEGER PRIMARY KEY,
    request_json TEXT NOT NULL,
    summary_json TEXT,
    tuning_json TEXT
, store_identity TEXT NOT NULL DEFAULT ''
, store_hosts TEXT NOT NULL DEFAULT ''
, undo_fit TEXT
);
CREATE TABLE tier_files(
    place TEXT NOT NULL,
    name TEXT NOT NULL,
    state TEXT NOT NULL,  
    changed_at INTEGER NOT NULL,
    folder TEXT NOT NULL,
    period INTEGER NOT NULL,
    columns_json TEXT NOT NULL DEFAULT '',
    row_count INTEGER NOT NULL DEFAULT 0,
    bytes INTEGER NOT NULL DEFAULT 0,
    checksum INTEGER NOT NULL DEFAULT 0,
    PRIMARY KEY(place, name)
);
CREATE TABLE tier_operations(
    op_id INTEGER NOT NULL PRIMARY KEY,
    source_op INTEGER NOT NULL,  
    step_id INTEGER NOT NULL,
    place TEXT NOT NULL,
    facts TEXT NOT NULL,
    changes INTEGER NOT NULL DEFAULT 0,
    erasures INTEGER NOT NULL DEFAULT 0
);
CREATE TABLE tier_parts(
    place TEXT NOT NULL,
    name TEXT NOT NULL,
    number INTEGER NOT NULL,  
    op_id INTEGER NOT NULL,
    round INTEGER NOT NULL,
    row_count INTEGER NOT NULL,
    group_count INTEGER NOT NULL,
    digest INTEGER NOT NULL,
    checksum INTEGER NOT NULL,
    taken_at INTEGER NOT NULL,
    written_at INTEGER NOT NULL,
    PRIMARY KEY(place, name, number)
) WITHOUT ROWID;
CREATE TABLE tier_places(
    place TEXT NOT NULL PRIMARY KEY,
    holder TEXT NOT NULL DEFAULT '',  
    held_until INTEGER NOT NULL DEFAULT 0,
    last_error TEXT NOT NULL DEFAULT ''
);
CREATE TABLE tier_returns(
    op_id INTEGER NOT NULL,
    segment INTEGER NOT NULL,
    frame INTEGER NOT NULL,
    bits BLOB NOT NULL,
    PRIMARY KEY(op_id, segment, frame)
);
CREATE TABLE tier_tables(
    place TEXT NOT NULL,
    folder TEXT NOT NULL,
    layout TEXT NOT NULL,
    PRIMARY KEY(place, folder)
);
CREATE TABLE totals(
    days INTEGER NOT NULL,
    day INTEGER NOT NULL,
    tally_key INTEGER NOT NULL,
    is_pruned INTEGER NOT NULL,  
    items INTEGER NOT NULL,
    put_back INTEGER NOT NULL,
    operations INTEGER NOT NULL,
    estimated INTEGER NOT NULL,  
    first_at INTEGER NOT NULL,
    last_at INTEGER NOT NULL,
    PRIMARY KEY(days, day, tally_key, is_pruned)
) WITHOUT ROWID;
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
CREATE INDEX erasures_unsettled ON erasures(id)
    WHERE closed_at = 0 OR has_held = 1 OR verdict = 2 OR traced + rolled_back = 0;
CREATE INDEX operations_open ON operations(id) WHERE ended_at = 0;
CREATE INDEX operations_ended ON operations(ended_at);
CREATE INDEX operations_unsettled ON operations(id) WHERE ended_at = 0
    OR min(items_misfit + items_damaged + c4 + c9, 1) = 1
    OR (wish = 3 AND archive_expired = 0);
CREATE INDEX operations_kept ON operations(id) WHERE archive_days > 0 AND archive_expired = 0;
CREATE INDEX operations_expiring ON operations(archive_until)
    WHERE archive_days > 0 AND archive_expired = 0;
CREATE INDEX operations_left_in_bucket ON operations(id)
    WHERE archive_url <> '' AND (archive_days = 0 OR archive_expired = 1);
CREATE INDEX operations_with_password ON operations(id)
    WHERE has_password = 1 AND (archive_days = 0 OR archive_expired = 1);
CREATE INDEX operations_to_redact ON operations(max(redacted_at + 1, created_at))
    WHERE atomic = 0 AND (archive_expired = 1 OR (archive_days = 0 AND wish <> 3));
CREATE INDEX operations_restoring ON operations(source_op) WHERE source_op > 0;
CREATE INDEX texts_mirrored ON texts(op_id) WHERE request_json LIKE '%"status_database"%';
CREATE INDEX audit_at ON audit(at);
CREATE INDEX policy_runs_due ON policy_runs(lineage, due_at);
CREATE INDEX policy_runs_started ON policy_runs(started_at);
CREATE INDEX policy_runs_larger ON policy_runs(lineage, status) WHERE cause = 'larger';
CREATE INDEX operations_manifest_due ON operations(id)
    WHERE archive_days > 0 AND archive_expired = 0 AND started_at > 0
      AND manifest_ended_at IS NOT ended_at;
CREATE INDEX operations_owned ON operations(owner) WHERE owner > 0;
CREATE INDEX cleanups_open ON cleanups(op_id) WHERE is_done = 0;
CREATE INDEX operations_unsummarized ON operations(id)
    WHERE CAST(summary_stamp = id + ended_at + revision AS INTEGER) = 0;
CREATE INDEX term_blocks_block ON term_blocks(block);
CREATE INDEX tally_keys_table ON tally_keys(table_name);
CREATE INDEX tally_keys_redacted ON tally_keys(redacted_at);
CREATE INDEX tier_files_unsettled ON tier_files(place) WHERE state <> 'live';
CREATE INDEX tier_parts_op ON tier_parts(op_id);
CREATE INDEX tier_operations_stale ON tier_operations(op_id) WHERE changes > 0;
