-- SPDX-License-Identifier: Apache-2.0
-- A row if the catalog has no value that ADD COLUMN gave the existing rows: 'null' if they got none, and 'unknown' if a rewrite
-- or the loss of a partition may have removed it.
SELECT CASE relfilenode WHEN c.oid THEN 'null' ELSE 'unknown' END FROM pg_class c
WHERE c.oid = to_regclass(?::text) AND NOT EXISTS (
    SELECT FROM pg_attribute WHERE attrelid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid)))
                               AND attname = ?::text AND atthasmissing)
