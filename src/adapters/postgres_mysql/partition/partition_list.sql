-- SPDX-License-Identifier: Apache-2.0
-- The partitions of a table: name, quoted name, bound, whether it has partitions, and the first column of the table's partition key.
-- That is NULL for an expression, or if the key has an order of its own. The last column is for partition_definition.sql.
SELECT c.relname::text, format('%I.%I', n.nspname, c.relname), b.bound, (c.relkind = 'p')::int,
       (SELECT a.attname::text FROM pg_catalog.pg_partitioned_table k
        JOIN pg_catalog.pg_attribute a ON a.attrelid = k.partrelid AND a.attnum = k.partattrs[0]
        JOIN pg_catalog.pg_opclass o ON o.oid = k.partclass[0]
        WHERE k.partrelid = i.inhparent AND o.opcdefault AND k.partcollation[0] = a.attcollation),
       jsonb_build_object('had_security', bool_or(c.relrowsecurity) OVER (),
                          'had_full_identity', bool_or(c.relreplident = 'f') OVER ())::text
FROM pg_catalog.pg_inherits i
JOIN pg_catalog.pg_class c ON c.oid = i.inhrelid AND c.relispartition
JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace,
LATERAL (SELECT pg_get_expr(c.relpartbound, c.oid) AS bound) b
WHERE i.inhparent = ?::text::regclass
ORDER BY length(b.bound), b.bound COLLATE "C"
