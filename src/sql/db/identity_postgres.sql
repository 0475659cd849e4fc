-- SPDX-License-Identifier: Apache-2.0
-- The columns of identity_sql.c, with the facts of DR_IDENTITY_WAL. The WAL writer starts when recovery ends, but only
-- pg_read_all_stats shows it. The last checkpoint gives a later bound. Aurora has no such log.
SELECT (SELECT system_identifier::text FROM pg_catalog.pg_control_system()), NULL::text, d.oid::text,
  concat_ws(' ', d.oid, extract(epoch FROM pg_postmaster_start_time()), pg_is_in_recovery(),
            (SELECT extract(epoch FROM stats_reset) FROM pg_catalog.pg_stat_archiver)),
  CASE WHEN NOT pg_is_in_recovery() AND to_regproc('aurora_version') IS NULL THEN (
    SELECT concat_ws(':',
      to_hex((extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint),
      to_hex((extract(epoch FROM now()) * 1000000)::bigint),
      to_hex((extract(epoch FROM CASE WHEN pg_last_wal_replay_lsn() IS NULL THEN pg_postmaster_start_time() ELSE least(
        now(),
        (SELECT min(backend_start) FROM pg_stat_get_activity(NULL) WHERE backend_type = 'walwriter'),
        (SELECT checkpoint_time + '1s' FROM pg_control_checkpoint() WHERE timeline_id = ('x' || timeline)::bit(32)::int))
      END) * 1000000)::bigint),
      timeline, to_hex((pg_current_wal_flush_lsn() - '0/0')::bigint))
    FROM left(pg_walfile_name(pg_current_wal_flush_lsn()), 8) timeline) END
FROM pg_catalog.pg_database d WHERE d.datname = current_database()
