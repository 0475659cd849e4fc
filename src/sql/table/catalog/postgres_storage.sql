-- SPDX-License-Identifier: Apache-2.0
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid),
chunk AS (SELECT oid, reltuples FROM pg_class WHERE oid = ANY (ARRAY(SELECT inhrelid FROM pg_inherits, t WHERE inhparent = t.oid))
            AND relnamespace = to_regnamespace('_timescaledb_internal')),
tree AS (SELECT * FROM pg_class WHERE oid = ANY (ARRAY(SELECT oid FROM t UNION SELECT relid::oid FROM t, pg_partition_tree(t.oid)
                                                       UNION SELECT oid FROM chunk)))
SELECT COALESCE((SELECT sum(reltuples)::bigint FROM chunk WHERE reltuples >= 0),
                (SELECT GREATEST(reltuples, -1)::bigint FROM tree WHERE oid = t.oid)),
       (SELECT COALESCE(sum(/*probe*/pg_total_relation_size(oid)/*else greatest(relpages, 0) * 8192::bigint*/), 0)::bigint FROM tree),
       EXISTS (SELECT FROM tree WHERE relkind = 'f'),
       EXISTS (SELECT FROM pg_attribute WHERE attrelid = t.oid AND attnum > 0 AND NOT attisdropped
                  AND NOT has_column_privilege(t.oid, attnum, 'SELECT')),
       false, EXISTS (SELECT FROM pg_publication)
FROM t
