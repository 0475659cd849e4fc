-- SPDX-License-Identifier: Apache-2.0
SELECT table_rows, CAST(COALESCE(data_length + index_length, 0) AS SIGNED), 0, 0,
       @@log_bin AND @@sql_log_bin AND @@session.binlog_format = 'STATEMENT', 0, table_name
FROM information_schema.tables WHERE table_schema = ? AND table_name IN (/* each */ ?)
