-- SPDX-License-Identifier: Apache-2.0
-- The statements that rename a partition and its own partitions, and if wanted its indexes, to free their names.
WITH job AS (SELECT ?::text::boolean AS with_indexes, ?::text AS name, ?::text::regclass AS top)
SELECT format('ALTER INDEX %s RENAME TO %s', indexrelid::regclass, name || '_' || indexrelid)
FROM job JOIN pg_catalog.pg_index ON indrelid = top AND with_indexes
UNION ALL
SELECT format('ALTER TABLE %s RENAME TO %s', relid, name || CASE WHEN level > 0 THEN '_' || relid::oid ELSE '' END)
FROM job, pg_catalog.pg_partition_tree(top)
