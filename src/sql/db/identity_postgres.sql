-- SPDX-License-Identifier: Apache-2.0
-- The columns of identity.c, with the facts of DR_IDENTITY_WAL. A crash of one backend restarts PostgreSQL under the same
-- postmaster, and resets the statistics. The WAL writer starts when recovery ends, but only pg_read_all_stats shows it.
-- The last checkpoint gives a later bound. Aurora has no such log.
SELECT /*probe*/(SELECT system_identifier::text FROM pg_catalog.pg_control_system())/*else NULL::text*/, NULL::text, d.oid::text,
  concat_ws(' ', d.oid, extract(epoch FROM coalesce(started, /*probe*/pg_conf_load_time()/*else NULL*/)), is_standby,
            extract(epoch FROM reset)),
  CASE WHEN NOT is_standby THEN concat_ws(':',
    to_hex(coalesce(extract(epoch FROM started) * 1000000, 0)::bigint),
    to_hex((extract(epoch FROM now()) * 1000000)::bigint),
    CASE WHEN log IS NULL THEN '0:0:0' ELSE
      to_hex((extract(epoch FROM CASE WHEN /*probe*/pg_last_wal_replay_lsn() IS NULL/*else false*/ THEN started ELSE least(
        now(),
        /*probe*/(SELECT min(backend_start) FROM pg_stat_get_activity(NULL) WHERE backend_type = 'walwriter')/*else NULL*/,
        /*probe*/(SELECT checkpoint_time + '1s' FROM pg_control_checkpoint()
                  WHERE timeline_id = ('x' || left(log, 8))::bit(32)::int)/*else NULL*/)
      END) * 1000000)::bigint) || ':' || log END,
    to_hex(d.oid::bigint),
    to_hex(coalesce(extract(epoch FROM reset) * 1000000, 0)::bigint)) END
FROM pg_catalog.pg_database d, (
  SELECT *, CASE WHEN NOT is_standby AND started IS NOT NULL AND to_regproc('aurora_version') IS NULL THEN
    /*probe*/left(pg_walfile_name(pg_current_wal_flush_lsn()), 8) || ':' ||
             to_hex((pg_current_wal_flush_lsn() - '0/0')::bigint)/*else NULL*/ END AS log
  FROM (SELECT /*probe*/pg_postmaster_start_time()/*else NULL::timestamptz*/ AS started,
               /*probe*/pg_is_in_recovery()/*else current_setting('transaction_read_only')::bool*/ AS is_standby,
               /*probe*/(SELECT stats_reset FROM pg_catalog.pg_stat_archiver)/*else NULL::timestamptz*/ AS reset
        OFFSET 0) server) facts
WHERE d.datname = current_database()
