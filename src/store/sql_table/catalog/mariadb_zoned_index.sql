-- SPDX-License-Identifier: Apache-2.0
-- An index on a virtual column that reads a TIMESTAMP as local time, on a server whose zone is not UTC.
-- A test for NULL, as for soft deletion, is the same in every zone.
SELECT 1 FROM information_schema.columns v, information_schema.columns t, information_schema.statistics i
WHERE v.table_schema = ? AND v.table_name = ? AND t.table_schema = ? AND t.table_name = ? AND i.table_schema = ? AND i.table_name = ?
  AND v.extra LIKE '%VIRTUAL%' AND v.data_type <> 'timestamp' AND i.column_name = v.column_name AND t.data_type = 'timestamp'
  AND IF(@@global.time_zone = 'SYSTEM', @@system_time_zone, @@global.time_zone) NOT IN ('UTC', 'Etc/UTC', '+00:00')
  AND LOCATE(CONCAT('`', LOWER(t.column_name), '`'),
             REPLACE(REPLACE(REPLACE(REPLACE(LOWER(v.generation_expression), '"', '`'), '` is n', ''), 'isnull(`', ''), 'unix_timestamp(`', '')) > 0
