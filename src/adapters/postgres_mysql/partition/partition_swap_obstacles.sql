-- SPDX-License-Identifier: Apache-2.0
-- Why an empty table cannot take a partition's place, if there is a reason beyond those of partition_obstacles.sql.
WITH top AS (SELECT to_regclass(?::text) AS oid)
SELECT reason FROM (
    -- Attaching reads the default partition, and the application waits meanwhile.
    SELECT 1, format('the table would be locked while the server reads its default partition %s', k.partdefid::regclass)
    FROM top JOIN pg_catalog.pg_inherits i ON i.inhrelid = top.oid
    JOIN pg_catalog.pg_partitioned_table k ON k.partrelid = i.inhparent AND k.partdefid NOT IN (0, top.oid)
    WHERE (SELECT sum(pg_relation_size(relid)) FROM pg_catalog.pg_partition_tree(k.partdefid)) > 8 * 1024 * 1024
    UNION ALL SELECT 2, format('the subscribers of the publication %I would not know its replacement', p.pubname)
    FROM top, pg_catalog.pg_publication p, pg_catalog.pg_get_publication_tables(p.pubname::text) t
    WHERE t.relid IN (SELECT relid FROM pg_catalog.pg_partition_ancestors(top.oid))
    UNION ALL SELECT 3, 'a subscription would not write to its replacement'
    FROM top JOIN pg_catalog.pg_subscription_rel ON srrelid = top.oid
) o(rank, reason) ORDER BY rank, reason LIMIT 1
