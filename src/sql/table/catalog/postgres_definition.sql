-- SPDX-License-Identifier: Apache-2.0
-- The definition of a table, given its schema and name. Stored plans hold its hash, so the text must not change.
-- Plain indexes and partitions are left out, because a plan creates and drops indexes itself.
-- Every batch runs this; subqueries are quicker to plan than joins.
WITH r AS (SELECT oid, relkind FROM pg_catalog.pg_class
           WHERE relnamespace = (SELECT oid FROM pg_catalog.pg_namespace WHERE nspname = ?::text) AND relname = ?::text)
SELECT string_agg(line, chr(10) ORDER BY line COLLATE "C") FROM (
    SELECT format('column %5s %I %s %s %s%s %s %s', attnum, attname, format_type(atttypid, atttypmod), attnotnull::text,
                  attgenerated, attidentity, attcollation,
                  CASE WHEN attgenerated <> '' THEN (SELECT pg_get_expr(adbin, adrelid) FROM pg_catalog.pg_attrdef
                                                     WHERE adrelid = attrelid AND adnum = attnum) END) AS line
    FROM pg_catalog.pg_attribute WHERE attrelid = (SELECT oid FROM r) AND attnum > 0 AND NOT attisdropped
    UNION ALL SELECT format('kind %s', relkind) FROM r
    UNION ALL SELECT 'unique ' || pg_get_indexdef(indexrelid)
    FROM pg_catalog.pg_index WHERE indrelid = (SELECT oid FROM r) AND indisunique
    UNION ALL SELECT format('trigger %s %s %s', tgname, tgenabled, tgtype)
    FROM pg_catalog.pg_trigger WHERE tgrelid = (SELECT oid FROM r) AND NOT tgisinternal AND tgname <> 'drover_mark'
    UNION ALL SELECT format('rule %s %s', rulename, ev_enabled)
    FROM pg_catalog.pg_rewrite WHERE ev_class = (SELECT oid FROM r)
    UNION ALL SELECT format('child %s %s %s', conrelid, conname, confdeltype)
    FROM pg_catalog.pg_constraint WHERE confrelid = (SELECT oid FROM r) AND contype = 'f'
        AND (convalidated OR pg_get_constraintdef(oid) !~ 'NOT ENFORCED') AND oid = ANY (ARRAY( -- confrelid has no index
            SELECT objid FROM pg_catalog.pg_depend WHERE refclassid = 'pg_catalog.pg_class'::regclass AND refobjid = (SELECT oid FROM r)
              AND refobjsubid > 0 AND classid = 'pg_catalog.pg_constraint'::regclass AND deptype = 'n'))) d
