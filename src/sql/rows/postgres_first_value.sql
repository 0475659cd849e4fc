-- SPDX-License-Identifier: Apache-2.0
-- "=" and the value that ADD COLUMN gave the existing rows, unless it is still the default or a rewrite has removed it.
-- A partitioned table keeps it in the partitions that it had then.
SELECT '=' || min(value)
FROM pg_attribute c LEFT JOIN pg_attrdef ON adrelid = c.attrelid AND adnum = c.attnum, LATERAL (
    SELECT array_to_string(attmissingval, '') FROM pg_attribute
    WHERE attrelid = ANY (c.attrelid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.attrelid)))
      AND attname = c.attname AND atthasmissing) first(value)
WHERE c.attrelid = to_regclass(?::text) AND c.attname = ?::text
  AND (pg_get_expr(adbin, CASE WHEN adbin::text ~ ':varno' THEN adrelid ELSE 0 END) IN (CASE c.atttypid WHEN 'bool'::regtype THEN (value = 't')::text ELSE value END,
                                       format('%L::%s', value, format_type(c.atttypid, -1)))) IS NOT TRUE
HAVING count(DISTINCT value) = 1
