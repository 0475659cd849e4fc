-- SPDX-License-Identifier: Apache-2.0
-- Operations other than ?1 and its siblings that may have deleted something since the time ?2,
-- and have begun or made progress since the time of --undo-later: ?3, or that of ?1's parent.
SELECT o.id, CASE WHEN o.steps_leased > 0 THEN -1 ELSE o.progress_at END, o.ended_at
FROM operations o
WHERE o.id IN (SELECT id FROM operations WHERE id > ?1
               UNION ALL SELECT id FROM operations WHERE ended_at = 0
               UNION ALL SELECT id FROM operations WHERE ended_at >= ?2)
  AND o.id <> ?1 AND o.started_at > 0 AND o.source_op = 0 AND o.atomic = 0
  AND (o.irreversible = 1 OR o.archive_days > 0)
  AND (o.parent_id = 0 OR o.parent_id <> (SELECT parent_id FROM operations WHERE id = ?1))
  AND NOT (o.is_rolling_back = 1 AND
           (o.id < ?1 OR (o.ended_at > 0 AND o.items_misfit + o.items_damaged = 0)))
  AND greatest(o.started_at, o.progress_at) >= greatest(?3, coalesce(
      (SELECT CASE WHEN json_valid(undo_fit)
                   THEN CAST(json_extract(undo_fit, '$.undo_later') AS BIGINT) END
       FROM texts WHERE op_id = (SELECT parent_id FROM operations WHERE id = ?1)), 0))
  -- After a crash, a step may have deleted more than its progress says.
  AND CASE WHEN greatest(o.started_at, o.progress_at) >= ?2 THEN 1
           WHEN o.ended_at > 0 AND o.ended_at < ?2 THEN 0
           WHEN EXISTS(SELECT 1 FROM steps s
                       WHERE s.id >= o.first_step AND s.id < o.first_step + o.steps
                         AND s.touched = 1 AND s.status <> {processed} AND s.updated_at >= ?2)
           THEN 1
           ELSE 0 END = 1
ORDER BY o.id
