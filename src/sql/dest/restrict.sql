-- SPDX-License-Identifier: Apache-2.0
-- One statement that closes a new table to all but the readers of its source. It also gives a table without a key a
-- replica identity, since the server refuses to delete from a published table that has none.
-- All moves into a schema share its ledger, so a role whose default privileges are enough for a move keeps those.
WITH t AS (SELECT c.oid::regclass AS name, c.* FROM pg_catalog.pg_class c WHERE c.oid = format('%I.%I', $1::text, $2::text)::regclass),
source AS (SELECT $3::text::jsonb AS readers),
mover AS (
    SELECT r.* FROM t, (SELECT oid, rolname FROM pg_catalog.pg_roles UNION SELECT 0, 'public') r
    WHERE relname = 'drover_moves' AND relacl IS NOT NULL AND (r.oid = 0 OR NOT pg_has_role(r.oid, relowner, 'USAGE'))
      AND (SELECT bool_and(has_table_privilege(rolname, t.oid, p)) FROM unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) p))
SELECT format('DO %L', concat('BEGIN ', string_agg(line, ' ' ORDER BY line DESC), ' END')) FROM (
    SELECT format('REVOKE ALL ON %s FROM %I;', name, COALESCE(rolname, 'public'))
    FROM source, t, aclexplode(relacl) a LEFT JOIN pg_catalog.pg_roles r ON r.oid = a.grantee
    WHERE a.grantee <> relowner AND (readers -> 'roles' @> to_jsonb(COALESCE(rolname, 'public'))) IS NOT TRUE
    UNION SELECT format('GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO %I;', name, rolname) FROM t, mover m
    WHERE NOT EXISTS (SELECT FROM mover g WHERE g.oid <> m.oid AND (g.oid = 0 OR pg_has_role(NULLIF(m.oid, 0), g.oid, 'USAGE')))
    UNION SELECT format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY;', name) FROM source, t
    WHERE readers ->> 'row_security' = 'true' AND relname <> 'drover_moves'
    UNION SELECT format('ALTER TABLE %s REPLICA IDENTITY FULL;', name) FROM t WHERE NOT relhasindex
) s(line)
