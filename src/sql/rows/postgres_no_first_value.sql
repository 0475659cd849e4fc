-- SPDX-License-Identifier: Apache-2.0
-- A row if the catalog has no value that ADD COLUMN gave the existing rows. It has the transaction that last changed the column, or
-- 'unknown' if a rewrite or the loss of a partition may have removed that value.
SELECT CASE relfilenode WHEN c.oid THEN a.xmin::text ELSE 'unknown' END FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
WHERE c.oid = to_regclass(?::text) AND a.attname = ?::text AND NOT EXISTS (
    SELECT FROM pg_attribute WHERE attrelid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid)))
                               AND attname = a.attname AND atthasmissing)
