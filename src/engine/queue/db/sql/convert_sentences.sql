-- SPDX-License-Identifier: Apache-2.0
-- Fills the columns of version 5 from the sentences of drover 0.1.0 and 0.2.0. These sentences are
-- a stored format: do not change them when a message is reworded.
--
-- An audit line counts only if it equals the sentence rebuilt from the extracted value. Text from
-- users always follows another prefix there, such as "pause: ".
CREATE VIEW old_audit AS
SELECT id,
       CASE WHEN "by" = 'verify step ' || late_step
                 AND what = late_items || ' late items are left to the next run' THEN 'late_items'
            WHEN what = 'recovery: step ' || retried_step || ' put back' THEN 'recovery_retry'
            WHEN "by" = 'drover' AND what = 'status records are final (mark ' || mark || ')'
                 THEN 'status_published'
            ELSE '' END AS event,
       late_step, late_items, retried_step, mark
FROM (SELECT id, "by", what,
             CAST(substr("by", 13) AS INTEGER) AS late_step,
             CAST(what AS INTEGER) AS late_items,
             CAST(substr(what, 16) AS INTEGER) AS retried_step,
             substr(what, 32, 16) AS mark
      FROM audit);

CREATE VIEW old_events AS
SELECT id, event,
       CASE event WHEN 'late_items' THEN late_step
                  WHEN 'recovery_retry' THEN retried_step
                  ELSE 0 END AS step_id,
       iif(event = 'late_items', late_items, 0) AS items,
       iif(event = 'status_published', mark, '') AS mark
FROM old_audit;

CREATE VIEW old_notes AS
SELECT id,
       iif(text = 'some keys were rewritten during every pass, and were left',
           'keys_rewritten', '') AS code
FROM notes;

-- The cleanup only rolls back atomic operations, and only as a whole.
CREATE VIEW old_rollbacks AS
SELECT r.id,
       r.reason = 'cleanup: failed and left alone' AND r.to_step = 0
           AND EXISTS (SELECT 1 FROM operations o WHERE o.id = r.op_id AND o.atomic) AS is_cleanup
FROM rollbacks r;

-- The sentences of brakes, retries and holds have no fixed beginning.
CREATE VIEW old_causes AS
SELECT id,
       CASE WHEN wish_by <> 'drover' THEN ''
            WHEN wish_reason GLOB 'max_items reached: *' THEN 'max_items'
            WHEN wish_reason GLOB 'drift: *' THEN 'drift'
            ELSE '' END AS pause_cause,
       CASE WHEN waiting = '' THEN ''
            WHEN waiting GLOB 'max_items reached: [0-9]* items are *' THEN 'max_items'
            WHEN waiting GLOB 'drift: [0-9]* items are *' THEN 'drift'
            WHEN waiting GLOB 'quiet hours until [0-9]*' THEN 'quiet_hours'
            WHEN waiting GLOB 'no space for the archive: *' THEN 'disk_full'
            ELSE 'other' END AS waiting_cause
FROM operations;

UPDATE audit SET (event, step_id, items, mark) =
    (SELECT event, step_id, items, mark FROM old_events v WHERE v.id = audit.id);
UPDATE notes SET code = (SELECT code FROM old_notes v WHERE v.id = notes.id);
UPDATE rollbacks SET is_cleanup =
    (SELECT is_cleanup FROM old_rollbacks v WHERE v.id = rollbacks.id);
UPDATE operations SET (pause_cause, waiting_cause) =
    (SELECT pause_cause, waiting_cause FROM old_causes v WHERE v.id = operations.id);

DROP VIEW old_events;
DROP VIEW old_audit;
DROP VIEW old_notes;
DROP VIEW old_rollbacks;
DROP VIEW old_causes;
