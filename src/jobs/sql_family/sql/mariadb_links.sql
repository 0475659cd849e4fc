-- SPDX-License-Identifier: Apache-2.0
SELECT k.referenced_table_schema, k.referenced_table_name, k.table_schema, k.table_name,
       k.ordinal_position, k.referenced_column_name, k.column_name, r.delete_rule, 1
FROM information_schema.key_column_usage k
LEFT JOIN information_schema.referential_constraints r
  ON BINARY r.constraint_schema = k.constraint_schema AND BINARY r.table_name = k.table_name
 AND r.constraint_name = k.constraint_name
WHERE k.referenced_table_name IS NOT NULL
ORDER BY BINARY k.table_schema, BINARY k.table_name, k.constraint_name, k.ordinal_position
