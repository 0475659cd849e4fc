-- SPDX-License-Identifier: Apache-2.0
-- Runs after daemons_schema.sql, and after each migration.
-- What each daemon may claim. An operation is blocked by a daemon whose less urgent step holds its
-- node. It is more urgent than a step that would give up its thread for it (lease.c).
CREATE OR REPLACE VIEW offers AS
SELECT d.id AS daemon, d.only_op, p.op_id, p.priority,
       (SELECT count(*) FROM running_steps r
        WHERE r.node = p.node AND r.store_url = p.store_url AND r.op_id <> p.op_id)
           < greatest(p.per_node, 1) AS has_room,
       EXISTS(SELECT 1 FROM running_steps r
              WHERE r.owner = d.id AND r.node = p.node AND r.store_url = p.store_url
                AND r.priority < p.priority) AS is_blocked,
       EXISTS(SELECT 1 FROM running_steps r
              WHERE r.owner = d.id AND (r.priority < p.priority
                  OR (r.priority = p.priority AND r.steps_leased > 1
                      AND r.store_url <> p.store_url))) AS is_more_urgent
FROM claimants d JOIN pending_lanes p ON p.owner = 0
    AND d.only_op IN (0, p.op_id, (SELECT o.parent_id FROM operations o WHERE o.id = p.op_id))
WHERE NOT EXISTS(SELECT 1 FROM declines x WHERE x.op_id = p.op_id AND x.daemon = d.id
                                            AND x.retry_at > d.now_ms);
