-- SPDX-License-Identifier: Apache-2.0
-- Why a partition cannot be dropped and made again, if there is a reason.
-- The planner expects 1,000 rows of a function and would scan the catalog, but it looks the items of an array up.
WITH top AS (SELECT to_regclass(?::text) AS oid),
tree AS (SELECT * FROM pg_catalog.pg_class WHERE oid = ANY (ARRAY(SELECT relid::oid FROM top, pg_catalog.pg_partition_tree(top.oid)))),
family AS (SELECT oid FROM tree UNION SELECT relid FROM top, pg_catalog.pg_partition_ancestors(top.oid))
SELECT reason FROM (
    SELECT 1, format('this login does not own %s', c.oid::regclass) FROM pg_catalog.pg_class c
    WHERE c.oid = ANY (ARRAY(SELECT oid FROM tree UNION SELECT inhparent FROM pg_catalog.pg_inherits WHERE inhrelid = (SELECT oid FROM top)))
      AND NOT pg_has_role(c.relowner, 'USAGE')
    UNION ALL SELECT 2, format('this login may not create tables in the schema %s', relnamespace::regnamespace) FROM tree
    WHERE NOT has_schema_privilege(relnamespace, 'CREATE')
    UNION ALL SELECT 3, format('%s is a foreign table', oid::regclass) FROM tree WHERE relkind = 'f'
    UNION ALL SELECT 4, format('a foreign key of %s refers to it', conrelid::regclass) FROM pg_catalog.pg_constraint
    WHERE contype = 'f' AND confrelid = ANY (ARRAY(SELECT oid FROM family)) AND oid = ANY (ARRAY(
        SELECT objid FROM pg_catalog.pg_depend WHERE refclassid = 'pg_catalog.pg_class'::regclass AND refobjid = ANY (ARRAY(SELECT oid FROM family))
          AND refobjsubid > 0 AND classid = 'pg_catalog.pg_constraint'::regclass AND deptype = 'n'))
    UNION ALL SELECT 5, format('a drop would not run the trigger %I', tgname) FROM pg_catalog.pg_trigger
    WHERE tgrelid = ANY (ARRAY(SELECT oid FROM family)) AND tgtype & 8 <> 0 AND tgenabled IN ('O', 'A')
    UNION ALL SELECT 5, format('a drop would not run the rule %I', rulename) FROM pg_catalog.pg_rewrite
    WHERE ev_class = ANY (ARRAY(SELECT oid FROM family)) AND ev_type = '4'
    UNION ALL SELECT 6, format('the subscribers of the publication %I would keep its rows', p.pubname) FROM pg_catalog.pg_publication p
    WHERE p.pubdelete AND EXISTS (SELECT 1 FROM pg_catalog.pg_get_publication_tables(p.pubname::text) t
                                  WHERE t.relid IN (SELECT oid FROM family))
    UNION ALL SELECT 7, format('%s has row security', oid::regclass) FROM tree WHERE relrowsecurity
    UNION ALL SELECT 7, format('%s has row security', oid::regclass) FROM family WHERE row_security_active(oid)
    -- Whatever is not the table's own index, constraint, default, type or partition, or a copy of its parent's trigger.
    UNION ALL SELECT 8, format('%s depends on it', pg_describe_object(d.classid, d.objid, 0))
    FROM tree t JOIN pg_catalog.pg_depend d
      ON (d.refclassid, d.refobjid) IN (('pg_class'::regclass, t.oid), ('pg_type'::regclass, t.reltype))
    WHERE d.deptype <> 'i' AND CASE d.classid
        WHEN 'pg_class'::regclass THEN d.refclassid <> d.classid OR
            (SELECT x.relkind NOT IN ('i', 'I') AND NOT x.relispartition FROM pg_catalog.pg_class x WHERE x.oid = d.objid)
        WHEN 'pg_constraint'::regclass THEN (SELECT k.conrelid <> t.oid FROM pg_catalog.pg_constraint k WHERE k.oid = d.objid)
        WHEN 'pg_attrdef'::regclass THEN (SELECT a.adrelid <> t.oid FROM pg_catalog.pg_attrdef a WHERE a.oid = d.objid)
        WHEN 'pg_trigger'::regclass THEN NOT EXISTS (SELECT 1 FROM pg_catalog.pg_depend e WHERE e.classid = d.classid
                                                     AND e.objid = d.objid AND e.deptype IN ('P', 'i'))
        ELSE true END
    UNION ALL SELECT 9, 'it belongs to an extension' FROM pg_catalog.pg_depend
    WHERE classid = 'pg_class'::regclass AND objid = ANY (ARRAY(SELECT oid FROM tree)) AND deptype = 'e'
) o(rank, reason) ORDER BY rank, reason LIMIT 1
