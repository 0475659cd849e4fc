-- SPDX-License-Identifier: Apache-2.0
-- Asked of a standby, given the primary's position: its lag in seconds beyond its intended delay (-1: not a standby, NULL: unknown),
-- and that delay if it streams. One that is fed from an archive cannot have the segment that is still being written.
SELECT CASE WHEN NOT pg_is_in_recovery() THEN -1
            WHEN is_streaming AND pg_last_wal_receive_lsn() <= pg_last_wal_replay_lsn() THEN 0
            WHEN NOT is_streaming AND written < 0 THEN NULL
            WHEN NOT is_streaming AND pg_last_wal_replay_lsn() - '0/0' >= written - written % segment THEN 0
            ELSE GREATEST(EXTRACT(EPOCH FROM now() - COALESCE(pg_last_xact_replay_timestamp(),
                                                              pg_postmaster_start_time()))::bigint - delay, 0)
       END,
       CASE WHEN is_streaming THEN delay ELSE 0 END
FROM (SELECT ?::bigint AS written,
             EXISTS (SELECT 1 FROM pg_catalog.pg_stat_wal_receiver) AS is_streaming,
             pg_size_bytes(current_setting('wal_segment_size')) AS segment,
             (SELECT setting::bigint / 1000 FROM pg_catalog.pg_settings WHERE name = 'recovery_min_apply_delay') AS delay) s
