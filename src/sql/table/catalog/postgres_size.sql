-- The bytes and estimated rows of a table with its partitions, and whether ANALYZE would cover it.
SELECT sum(/*probe*/pg_catalog.pg_total_relation_size(c.oid)/*else greatest(c.relpages, 0) * 8192::bigint*/)::bigint,
       sum(CASE WHEN c.relkind = 'r' THEN greatest(c.reltuples, 0) ELSE 0 END)::bigint,
       bool_and(CASE WHEN pg_catalog.pg_has_role(c.relowner, 'USAGE')
                       OR pg_catalog.pg_has_role(d.datdba, 'USAGE') THEN true
                     WHEN current_setting('server_version_num')::int < 170000 THEN false
                     ELSE pg_catalog.has_table_privilege(c.oid, 'MAINTAIN') END)::int
FROM (SELECT pg_catalog.to_regclass(format('%I.%I', ?::text, ?::text)) AS oid) t
JOIN pg_catalog.pg_class c ON c.oid = ANY (ARRAY(
    SELECT t.oid::oid UNION SELECT relid::oid FROM pg_catalog.pg_partition_tree(t.oid)
    UNION SELECT inhrelid FROM pg_inherits JOIN pg_class k ON k.oid = inhrelid
    WHERE inhparent = t.oid AND k.relnamespace = to_regnamespace('_timescaledb_internal')))
JOIN pg_catalog.pg_database d ON d.datname = current_database()
