-- SPDX-License-Identifier: Apache-2.0
-- The columns of struct dr_op. read.c adds the conditions.
SELECT id, operation_group, kind, target, store_url, wish, wish_by, wish_reason, priority,
       irreversible, created_at, started_at, ended_at, progress_at, archive_until, archive_expired,
       plan_hash, steps, items_estimated,
       -- With its recounts and those of its children (recount.c).
       items_done + CASE WHEN wish = {wish_stop} THEN (
           SELECT coalesce(sum(a.items), 0)
           FROM operations f JOIN audit a ON a.op_id = f.id JOIN steps r ON r.id = a.step_id
           WHERE (f.id = o.id OR (f.parent_id = o.id AND f.parent_id > 0)) AND a.event = 'recount'
             AND a.mark = CAST(r.lease_token AS TEXT) AND r.status = {cancelled}) ELSE 0 END,
       items_undone, items_conflict, waiting, tuning_version, archive_days,
       (SELECT min(stage) FROM stages WHERE op_id = o.id AND open > 0),
       steps_created, steps_leased, steps_waiting, steps_unknown, steps_failed, steps_processed,
       steps_cancelled, steps_undoing, steps_undone, steps_undo_failed,
       atomic, rollback_to,
       -- Past the point of no return? With AND instead of CASE, SQLite would read all steps.
       CASE WHEN no_return_from > 0 THEN EXISTS(
           SELECT 1 FROM steps
           WHERE id >= no_return_from AND id < first_step + o.steps AND rollback_query IS NULL
             AND (status NOT IN ({created}, {cancelled}) OR touched = 1)) END,
       -- The share that is scanned, and the time left. Nodes that have not begun are taken to be
       -- like the others. Scans end with the slowest, or later if they outnumber the running steps.
       (SELECT sum(1 - rest) / (SELECT count(*) FROM lanes WHERE op_id = o.id)
        FROM scans WHERE op_id = o.id),
       (SELECT greatest(max(left_ms),
                        coalesce(sum(left_ms) / nullif(sum(rest), 0), 0)
                        * ((SELECT count(*) FROM lanes WHERE op_id = o.id) - sum(1 - rest))
                        / greatest(steps_leased, 1))
        FROM scans WHERE op_id = o.id),
       pause_cause, waiting_cause, -- A parent yields when its child does.
       coalesce((SELECT max(c.waiting_brake) FROM operations c WHERE c.parent_id = o.id
                 AND c.parent_id > 0 AND c.ended_at = 0 AND o.waiting_cause = ''), waiting_brake),
       uid,
       items_misfit, items_damaged, undo_round,
       origin_installation, origin_op, step_shift, archive_url, source_op,
       coalesce((SELECT min(r.id) FROM operations r
                 WHERE r.source_op = o.id AND r.source_op > 0 AND r.ended_at = 0),
                (SELECT p.id FROM operations p
                 WHERE p.id = o.parent_id AND p.archive_days > 0 AND p.archive_expired = 0)),
       greatest(created_at, wanted_since), parent_id, parent_step,
       (SELECT 1 FROM operations c WHERE c.parent_id = o.id AND c.parent_id > 0 LIMIT 1),
       items_left_out + coalesce((SELECT sum(c.items_left_out) FROM operations c
                                  WHERE c.parent_id = o.id AND c.parent_id > 0), 0),
       -- The rows that it and its children have skipped. A step that ended twice counts once.
       CASE WHEN ended_at > 0 AND wish <> {wish_rollback} THEN (
           SELECT sum(a.items) FROM operations f JOIN audit a ON a.op_id = f.id
           WHERE (f.id = o.id OR (f.parent_id = o.id AND f.parent_id > 0))
             AND a.event = 'skipped_items'
             AND NOT EXISTS(SELECT 1 FROM audit b WHERE b.op_id = a.op_id AND b.id > a.id
                            AND b.event = a.event AND b.step_id = a.step_id)) END,
       id + ended_at + revision, summary_stamp
FROM operations o
