-- SPDX-License-Identifier: Apache-2.0
-- The totals of the period from the time ?1 up to ?2. Its whole days are those from ?3 up to ?8.
-- Spans of 32 days cover those from ?4 up to ?7, and spans of 1,024 those from ?5 up to ?6.
-- If ?9 is 1 and not 0, each row is of the day of its last_at.
-- A row with an op_id names an unsummarized operation instead.
SELECT s.op_id, s.items, s.put_back, s.operations, s.estimated, s.pruned, s.last_at,
       k.store_url, k.table_name, k.target, k.action, k.noun, k.policy, k.status
FROM (
    SELECT 0 AS op_id, tally_key, sum(items) AS items, sum(put_back) AS put_back,
           sum(operations) AS operations, sum(estimated) AS estimated,
           sum(operations * is_pruned) AS pruned, max(last_at) AS last_at
    FROM totals
    WHERE (days = 1 AND day >= ?3 AND day < ?4) OR (days = 32 AND day >= ?4 AND day < ?5)
       OR (days = 1024 AND day >= ?5 AND day < ?6)
       OR (days = 32 AND day >= ?6 AND day < ?7) OR (days = 1 AND day >= ?7 AND day < ?8)
    GROUP BY tally_key, is_pruned, day * ?9
    UNION ALL
    -- On the first and last day, pruned operations can no longer be told apart.
    SELECT 0, tally_key, items, put_back, operations,
           CASE WHEN first_at < ?1 OR last_at >= ?2 THEN operations ELSE estimated END,
           operations, last_at
    FROM totals
    WHERE days = 1 AND day IN (?1 / 86400000, ?2 / 86400000) AND (day < ?3 OR day >= ?8)
      AND is_pruned = 1 AND last_at >= ?1 AND first_at < ?2
    UNION ALL
    -- What outdated summaries have added.
    SELECT 0, tally_key, -items, -put_back, -1, -estimated, 0, started_at * ?9
    FROM op_tallies
    WHERE op_id IN (SELECT id FROM operations
        WHERE CAST(summary_stamp = id + ended_at + revision AS INTEGER) = 0)
      AND started_at / 86400000 >= ?3 AND started_at / 86400000 < ?8
    UNION ALL
    SELECT id, 0, 0, 0, 0, 0, 0, 0 FROM operations
        WHERE CAST(summary_stamp = id + ended_at + revision AS INTEGER) = 0
) AS s LEFT JOIN tally_keys k ON k.tally_key = s.tally_key
