-- SPDX-License-Identifier: Apache-2.0
-- A page, from ?2, of the operations of owner ?1 that have a step to start. Unless ?3 is 0,
-- only that one and its children. The runs of policies share the place of the oldest of them, and
-- take turns in it.
SELECT o.id, wish, priority, per_node, store_url, lanes, steps_leased, give_up_s,
       store_url IN (SELECT store_url FROM operations WHERE ended_at = 0 AND steps_leased > 0)
           AS is_busy,
       r.id
FROM operations o LEFT JOIN policy_runs r ON r.op_id = o.id AND wish = {wish_run}
WHERE o.ended_at = 0 AND owner = ?1 AND ?3 IN (0, o.id, parent_id)
  AND ((wish = {wish_run} AND steps_created + steps_unknown > 0)
       OR (wish = {wish_rollback} AND steps_undoing + steps_unknown > 0))
ORDER BY priority DESC, is_busy,
         min(o.id) OVER (PARTITION BY priority, CASE WHEN r.id IS NULL THEN o.id ELSE 0 END),
         r.seen_at, o.id
LIMIT 64 OFFSET ?2
