-- SPDX-License-Identifier: Apache-2.0
-- The columns of {shard}, for postgres_restored.sql.
SELECT rank() OVER (ORDER BY attnum) AS place, quote_ident(attname) AS name, attnotnull AS is_required,
       concat(format_type(atttypid, atttypmod), ' COLLATE ' || nullif(attcollation, typcollation)::regcollation) AS type,
       CASE WHEN attgenerated <> '' THEN format('GENERATED ALWAYS AS (%s) STORED', pg_get_expr(adbin, CASE WHEN adbin::text ~ ':varno' THEN adrelid ELSE 0 END))
            ELSE 'DEFAULT ' || pg_get_expr(adbin, CASE WHEN adbin::text ~ ':varno' THEN adrelid ELSE 0 END) END AS fill
FROM pg_attribute JOIN pg_type y ON y.oid = atttypid LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
WHERE attrelid = '"{shard}"'::regclass AND attnum > 0 AND NOT attisdropped
