-- SPDX-License-Identifier: Apache-2.0
-- Whether PostgreSQL is read-only, is Aurora, shows its identity, and shows the sizes of tables.
SELECT is_standby OR current_setting('default_transaction_read_only')::bool, is_aurora,
       /*probe*/concat(pg_control_system(), pg_postmaster_start_time(),
                       CASE WHEN NOT is_standby AND NOT is_aurora THEN pg_walfile_name(pg_current_wal_flush_lsn()) END) <> ''/*else false*/,
       /*probe*/pg_total_relation_size(0) IS NULL/*else false*/
FROM (SELECT /*probe*/pg_is_in_recovery()/*else current_setting('transaction_read_only')::bool*/ AS is_standby,
             /*probe*/to_regproc('aurora_version') IS NOT NULL/*else false*/ AS is_aurora) server
