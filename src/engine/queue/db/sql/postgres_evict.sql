-- SPDX-License-Identifier: Apache-2.0
-- Ends the holder of the lock (?1, ?2) if its client has frozen in the middle of a round trip.
-- idle_in_transaction_session_timeout does not cover that. The quotes keep the system's views
-- from being looked for in drover's schema.
SELECT count(pg_terminate_backend(pid))
FROM "pg_locks" JOIN "pg_stat_activity" USING (pid)
WHERE locktype = 'advisory' AND granted AND classid = ?1::oid AND objid = ?2::oid AND objsubid = 2
  AND datname = current_database() AND state = 'active'
  AND wait_event IN ('ClientRead', 'ClientWrite')
  AND state_change < clock_timestamp() - interval '3 seconds'
