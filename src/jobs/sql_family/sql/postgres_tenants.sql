-- SPDX-License-Identifier: Apache-2.0
SELECT relname
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid
WHERE nspname = ? AND attname = ? AND attnum > 0 AND relkind IN ('r', 'p') AND NOT relispartition
ORDER BY 1
