-- SPDX-License-Identifier: Apache-2.0
-- When items of operation ?1 first came back, how often, and whether all of them once did.
-- Last, the first of those times without the rollbacks that are known to have put nothing back.
SELECT min(started_at), count(*), max(is_complete),
       min(CASE WHEN is_empty = 0 THEN started_at END) FROM (
    SELECT started_at,
           CASE WHEN ended_at > 0 AND to_step = 0 AND is_incomplete = 0 THEN 1 ELSE 0 END
               AS is_complete,
           CASE WHEN is_incomplete = 2 THEN 1 ELSE 0 END AS is_empty
    FROM rollbacks WHERE op_id = ?1
    UNION ALL
    -- A restore, unless it went into another table.
    SELECT r.started_at, 0, 0 FROM operations r JOIN texts t ON t.op_id = r.id
    WHERE r.source_op = ?1 AND r.source_op > 0 AND r.started_at > 0
      AND lower((SELECT target FROM operations WHERE id = ?1)) LIKE '%' || lower(coalesce(
          CASE WHEN json_valid(t.request_json) THEN json_extract(t.request_json, '$.into') END, ''))
    UNION ALL
    -- A rollback that the history lacks, because the operation was imported after it.
    SELECT created_at, 1, 0 FROM operations
    WHERE id = ?1 AND origin_op > 0 AND is_rolling_back = 1
      AND undo_round - rechecks >= (SELECT count(*) FROM rollbacks WHERE op_id = ?1)
) AS times
