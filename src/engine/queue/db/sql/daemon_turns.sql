-- SPDX-License-Identifier: Apache-2.0
-- The operations of policies that wait for a node on which daemon ?1 works for another policy, and
-- whether they lack an owner. With ?2 = 1, also those whose node is free. The next in turn is first.
SELECT p.op_id, CAST(p.owner = 0 AS INTEGER)
FROM pending_lanes p JOIN operations o ON o.id = p.op_id JOIN policy_runs r ON r.op_id = p.op_id
JOIN claimants d ON d.id = ?1 AND p.owner IN (0, d.id)
WHERE o.wish = {wish_run} AND o.steps_leased = 0 AND o.waiting_cause = ''
  AND NOT EXISTS(SELECT 1 FROM declines x
                 WHERE x.op_id = p.op_id AND x.daemon = d.id AND x.retry_at > d.now_ms)
  AND 1 = coalesce((SELECT max(CAST(s.owner = d.id AND s.priority <= p.priority AND
                                    u.id IS NOT NULL AS INTEGER))
                    FROM running_steps s LEFT JOIN policy_runs u ON u.op_id = s.op_id
                    WHERE s.node = p.node AND s.store_url = p.store_url), ?2)
ORDER BY p.priority DESC, r.seen_at, p.op_id
