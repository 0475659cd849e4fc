-- SPDX-License-Identifier: Apache-2.0
-- The daemons that may be working, and the latest end of their leases. After a restart of the
-- database, they have ?1 ms to join again.
SELECT string_agg('pid ' || pid || ' on ' || host, ', ' ORDER BY host, pid),
       max(greatest(alive_until, started_ms + ?1))
FROM daemons CROSS JOIN clock
WHERE ending = '' AND is_replaced = 0 AND greatest(alive_until, started_ms + ?1) > now_ms
