-- SPDX-License-Identifier: Apache-2.0
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid)
SELECT quote_ident(current_user), false, has_table_privilege(c.oid, 'DELETE'),
       NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
                      AND NOT has_column_privilege(c.oid, attnum, 'INSERT')),
       has_schema_privilege(c.relnamespace, 'CREATE')
FROM pg_class c WHERE c.oid = (SELECT oid FROM t)
