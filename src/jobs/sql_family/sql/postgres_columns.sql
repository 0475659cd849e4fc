-- SPDX-License-Identifier: Apache-2.0
SELECT attname, format_type(atttypid, -1), NOT attnotnull, attgenerated <> '',
       atttypid IN ('int2'::regtype, 'int4'::regtype, 'int8'::regtype), false,
       COALESCE(pg_get_expr(adbin, adrelid), (SELECT typdefault FROM pg_type WHERE oid = atttypid),
                CASE WHEN attidentity <> '' THEN 'DEFAULT' END),
       format_type(atttypid, -1) LIKE '%citext'
FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
WHERE attrelid = to_regclass(format('%I.%I', ?::text, ?::text)) AND attnum > 0 AND NOT attisdropped
ORDER BY attnum
