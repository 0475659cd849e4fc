-- SPDX-License-Identifier: Apache-2.0
-- The operation that daemon ?1 should claim. ?2 is an enum dr_claim: 0 fair, 1 any, 2 urgent.
SELECT op_id FROM offers
WHERE daemon = ?1 AND CASE
    WHEN ?2 = 2 THEN CASE WHEN has_room THEN is_more_urgent ELSE is_blocked END
    WHEN ?2 = 1 OR only_op <> 0
         OR (SELECT count(*) FROM operations WHERE owner = ?1 AND owner > 0 AND steps_leased > 0)
            * (SELECT count(*) FROM live_daemons WHERE only_op = 0)
            < (SELECT count(*) FROM operations
               WHERE ended_at = 0 AND wish IN ({wish_run}, {wish_rollback})) THEN has_room
    ELSE false END
ORDER BY priority DESC, op_id
LIMIT 1
