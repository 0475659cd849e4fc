-- SPDX-License-Identifier: Apache-2.0
-- All foreign keys that this login may see. The rule is NULL where it may only read the child.
SELECT k.table_schema, k.table_name, k.referenced_table_schema, k.referenced_table_name, k.constraint_name, r.delete_rule
FROM information_schema.key_column_usage k
LEFT JOIN (SELECT DISTINCT BINARY constraint_schema AS child_schema, BINARY table_name AS child, constraint_name, delete_rule
           FROM information_schema.referential_constraints) r
       ON r.child_schema = BINARY k.table_schema AND r.child = BINARY k.table_name AND r.constraint_name = k.constraint_name
WHERE k.referenced_table_name IS NOT NULL AND k.ordinal_position = 1
