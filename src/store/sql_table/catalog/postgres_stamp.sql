-- SPDX-License-Identifier: Apache-2.0
-- Changes with the table's description. A catalog row gets a new xmin whenever it is changed.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid),
tree AS (SELECT oid FROM t UNION SELECT relid::oid FROM t, pg_partition_tree(t.oid)),
every AS (SELECT ARRAY(SELECT oid FROM tree) AS oids)
SELECT concat(c.oid, ' ', xmin, row_security_active(c.oid)) FROM pg_class c WHERE oid = (SELECT oid FROM t)
UNION ALL SELECT xmin::text FROM pg_attribute WHERE attrelid = (SELECT oid FROM t) AND attnum > 0
UNION ALL SELECT xmin::text FROM pg_index WHERE indrelid = (SELECT oid FROM t)
UNION ALL SELECT xmin::text FROM pg_rewrite WHERE ev_class = (SELECT oid FROM t)
UNION ALL SELECT xmin::text FROM pg_trigger WHERE tgrelid = ANY ((SELECT oids FROM every)::oid[])
UNION ALL SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = (SELECT oid FROM t) AND contype = 'f'
