-- SPDX-License-Identifier: Apache-2.0
-- An index on a virtual column that converts between instants and local time. A test for NULL, as for soft deletion,
-- is the same in every zone, and so are the seconds of a TIMESTAMP.
SELECT 1 FROM (
  SELECT column_name, data_type, REPLACE(REPLACE(REPLACE(LOWER(generation_expression), '"', '`'), '` is n', ''), 'isnull(`', '') AS e
  FROM information_schema.columns WHERE table_schema = ? AND table_name = ? AND extra LIKE '%VIRTUAL%') v,
  information_schema.columns t, information_schema.statistics i
WHERE t.table_schema = ? AND t.table_name = ? AND i.table_schema = ? AND i.table_name = ? AND i.column_name = v.column_name
  AND LOCATE(CONCAT('`', LOWER(t.column_name), '`'), v.e) > 0
  AND CASE WHEN v.data_type = 'timestamp' THEN t.data_type IN ('datetime', 'date')
           WHEN LOCATE('from_unixtime(', v.e) > 0 THEN TRUE
           WHEN t.data_type = 'timestamp' THEN LOCATE(CONCAT('`', LOWER(t.column_name), '`'), REPLACE(v.e, 'unix_timestamp(`', '')) > 0
           ELSE LOCATE('unix_timestamp(', v.e) > 0 END
