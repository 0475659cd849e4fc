-- SPDX-License-Identifier: Apache-2.0
-- The constraints that an existing row may break: those that are NOT VALID, and checks that read the clock.
-- Each row has a name, and a condition that is true if the row of the caller's table meets the constraint.
WITH target AS (
    SELECT to_regclass(quoted)::oid AS oid, COALESCE(NULLIF(given, ''), quoted) AS alias
    FROM (SELECT format('%I.%I', ?::text, ?::text), ?::text) names(quoted, given)
), parts AS (
    SELECT oid FROM target UNION SELECT p.relid::oid FROM target, pg_catalog.pg_partition_tree(target.oid) p
), doubtful AS (
    SELECT f.conname::text AS name, f.conrelid AS part,
           CASE f.contype
           WHEN 'c' THEN '(' || pg_get_expr(f.conbin, f.conrelid) || ') IS NOT FALSE'
           WHEN 'n' THEN 'num_nulls(' || k.ours || ') = 0'
           ELSE 'num_nulls(' || k.ours || CASE f.confmatchtype WHEN 'f' THEN ') = ' || cardinality(f.conkey) ELSE ') > 0' END
                || ' OR EXISTS (SELECT FROM ' || f.confrelid::regclass || ' drover_parent WHERE ' || k.equal || ')'
           END AS condition
    FROM target, pg_catalog.pg_constraint f
    CROSS JOIN LATERAL (
        SELECT string_agg(quote_ident(a.attname), ', ') AS ours,
               string_agg('drover_parent.' || quote_ident(b.attname) || ' = ' || (SELECT alias FROM target) || '.'
                          || quote_ident(a.attname), ' AND ') AS equal
        FROM unnest(f.conkey, f.confkey) c(ours, theirs)
        JOIN pg_catalog.pg_attribute a ON a.attrelid = f.conrelid AND a.attnum = c.ours
        LEFT JOIN pg_catalog.pg_attribute b ON b.attrelid = f.confrelid AND b.attnum = c.theirs) k
    WHERE f.conrelid IN (SELECT oid FROM parts) AND (f.conrelid = target.oid OR f.conislocal)
      AND f.contype IN ('c', 'n', 'f') AND pg_get_constraintdef(f.oid) !~ 'NOT ENFORCED'
      AND (NOT f.convalidated OR pg_get_expr(f.conbin, f.conrelid) ~ '\m(now\(\)|CURRENT_(DATE|TIMESTAMP)|LOCALTIMESTAMP)')
      AND (f.contype <> 'f' OR EXISTS (
          SELECT FROM pg_catalog.pg_class r WHERE r.oid = f.confrelid AND has_schema_privilege(r.relnamespace, 'USAGE')
             AND has_table_privilege(r.oid, 'SELECT') AND NOT row_security_active(r.oid)))
    UNION ALL
    SELECT f.conname::text, target.oid,
           '(SELECT ' || pg_get_expr(f.conbin, 0) || ' FROM (SELECT ' || target.alias || '.' || quote_ident(a.attname)
           || ' AS value) drover_domain) IS NOT FALSE'
    FROM target
    JOIN pg_catalog.pg_attribute a ON a.attrelid = target.oid AND NOT a.attisdropped
    JOIN pg_catalog.pg_constraint f ON f.contypid = a.atttypid AND f.contype = 'c' AND NOT f.convalidated
)
SELECT name, CASE WHEN part = target.oid THEN '' ELSE 'tableoid <> ' || part || ' OR ' END || condition
FROM doubtful, target
ORDER BY name
