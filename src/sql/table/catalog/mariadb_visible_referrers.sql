-- SPDX-License-Identifier: Apache-2.0
-- The foreign keys to a table that this login may see.
SELECT table_schema, table_name, 0, referenced_table_name FROM information_schema.key_column_usage
WHERE BINARY referenced_table_schema = ? AND BINARY referenced_table_name IN (/* each */ ?) AND ordinal_position = 1
ORDER BY BINARY table_schema, BINARY table_name
