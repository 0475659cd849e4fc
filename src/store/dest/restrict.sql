-- SPDX-License-Identifier: Apache-2.0
-- One statement that closes a new table to all but the readers of its source. It also gives a table without a key a
-- replica identity, since the server refuses to delete from a published table that has none.
WITH t AS (SELECT c.oid::regclass AS name, c.* FROM pg_catalog.pg_class c WHERE c.oid = format('%I.%I', $1::text, $2::text)::regclass),
source AS (SELECT $3::text::jsonb AS readers)
SELECT format('DO %L', concat('BEGIN ', string_agg(line, ' '), ' END')) FROM (
    SELECT format('REVOKE ALL ON %s FROM %I;', name, COALESCE(rolname, 'public'))
    FROM source, t, aclexplode(relacl) a LEFT JOIN pg_catalog.pg_roles r ON r.oid = a.grantee
    WHERE a.grantee <> relowner AND (readers -> 'roles' @> to_jsonb(COALESCE(rolname, 'public'))) IS NOT TRUE
    UNION SELECT format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY;', name) FROM source, t WHERE readers ->> 'row_security' = 'true'
    UNION SELECT format('ALTER TABLE %s REPLICA IDENTITY FULL;', name) FROM t WHERE NOT relhasindex
) s(line)
