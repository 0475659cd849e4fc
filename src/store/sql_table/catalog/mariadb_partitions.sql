-- SPDX-License-Identifier: Apache-2.0
SELECT table_schema, partition_name, CAST(SUM(table_rows) AS SIGNED), 0 FROM information_schema.partitions
WHERE table_schema = ? AND table_name = ? AND partition_name IS NOT NULL
GROUP BY table_schema, partition_name, partition_ordinal_position ORDER BY partition_ordinal_position
