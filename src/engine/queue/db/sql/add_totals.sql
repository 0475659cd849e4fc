-- SPDX-License-Identifier: Apache-2.0
-- Adds the tallies of the operations in the list ?1, times ?2, to the totals whose is_pruned is ?3.
INSERT INTO totals
SELECT days, started_at / 86400000 / days * days AS first_day, tally_key, ?3,
       ?2 * sum(items), ?2 * sum(put_back), ?2 * count(*), ?2 * sum(estimated),
       min(started_at), max(started_at)
FROM op_tallies t CROSS JOIN (SELECT 1 AS days UNION ALL SELECT 32 UNION ALL SELECT 1024) AS spans
WHERE op_id IN {list_1}
GROUP BY days, first_day, tally_key
ON CONFLICT(days, day, tally_key, is_pruned) DO UPDATE SET
    items = totals.items + excluded.items,
    put_back = totals.put_back + excluded.put_back,
    operations = totals.operations + excluded.operations,
    estimated = totals.estimated + excluded.estimated,
    first_at = least(totals.first_at, excluded.first_at),
    last_at = greatest(totals.last_at, excluded.last_at)
