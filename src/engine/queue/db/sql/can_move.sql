-- SPDX-License-Identifier: Apache-2.0
-- Whether a step of operation ?1 can move without a person. With EXISTS and old statistics,
-- PostgreSQL would read all steps; only the partial indexes offer this order.
SELECT CASE wish
    WHEN {wish_run} THEN ended_at = 0 AND (
        steps_leased + steps_waiting + steps_unknown > 0
        OR (SELECT 1 FROM steps
            WHERE op_id = o.id AND status = {created} AND ready = 1
              AND stage = (SELECT min(stage) FROM stages WHERE op_id = o.id AND open > 0)
            ORDER BY node LIMIT 1) IS NOT NULL)
    WHEN {wish_rollback} THEN ended_at = 0 AND (
        steps_leased + steps_waiting + steps_unknown > 0
        OR (SELECT 1 FROM steps s
            WHERE op_id = o.id AND status = {undoing}
              AND stage = (SELECT max(stage) FROM stages WHERE op_id = o.id AND undo_open > 0)
              AND coalesce((SELECT b.status FROM steps b WHERE b.id = s.rollback_wait_for_id),
                           {undone}) NOT IN ({undoing}, {undo_failed})
            ORDER BY node LIMIT 1) IS NOT NULL)
    ELSE steps_leased > 0 END
FROM operations o WHERE id = ?1
