-- SPDX-License-Identifier: Apache-2.0
SELECT table_schema, partition_name, CAST(SUM(table_rows) AS SIGNED), 0, table_name FROM information_schema.partitions
WHERE table_schema = ? AND table_name IN (/* each */ ?) AND partition_name IS NOT NULL
GROUP BY table_schema, table_name, BINARY table_name, partition_name, partition_ordinal_position ORDER BY partition_ordinal_position
