-- SPDX-License-Identifier: Apache-2.0
-- The daemons that are alive, or were last seen less than ?1 ms ago and did not leave in order.
SELECT d.host, d.pid, d.version, d.rank, d.url, d.ending = '' AND d.alive_until > c.now_ms,
       d.id = e.leader, d.threads, d.started_at, d.seen_at, greatest(0, c.now_ms - d.seen_at),
       (SELECT string_agg(id::text, ' ' ORDER BY id) FROM operations
        WHERE owner = d.id AND owner > 0)
FROM daemons d CROSS JOIN clock c CROSS JOIN election e
WHERE d.ending <> 'left' AND d.is_replaced = 0 AND d.seen_at > c.now_ms - ?1
ORDER BY d.started_at, d.id
LIMIT 1000
