-- SPDX-License-Identifier: Apache-2.0
-- What a partition that was made again had in common with its parent and siblings, and they have lost since; and what the
-- siblings have all gained to protect rows or replicas. Each row is a statement that follows them, and words for the report.
-- Takes today's parent, and "inherited" of the definition.
WITH given AS (SELECT d ->> 'id' AS id, d AS was, to_regclass(?::text)::oid AS parent FROM (SELECT ?::text::jsonb) g(d)),
tree AS (SELECT * FROM pg_catalog.pg_class WHERE oid = ANY (ARRAY(
    SELECT to_regclass(id)::oid FROM given UNION SELECT relid FROM given, pg_partition_tree(to_regclass(id))))),
family AS (
    SELECT c.oid, relowner, relrowsecurity, relreplident,
           CASE c.oid WHEN parent THEN '' ELSE format('%s.%I', relnamespace::regnamespace, relname) END AS name
    FROM given, pg_catalog.pg_class c
    WHERE c.oid = ANY (parent || ARRAY(SELECT inhrelid FROM pg_catalog.pg_inherits WHERE inhparent = parent))),
gained AS (
    SELECT bool_and(relrowsecurity AND was ->> 'had_security' IS DISTINCT FROM 'true') AS security,
           bool_and(relreplident = 'f' AND was ->> 'had_full_identity' IS DISTINCT FROM 'true') AS full_identity
    FROM given, family WHERE name <> ''),
idx AS (
    SELECT i.*, x.relispartition, format('%s.%I', x.relnamespace::regnamespace, x.relname) AS name,
           substring(pg_get_indexdef(indexrelid) FROM ' USING .*') AS body
    FROM pg_catalog.pg_index i, LATERAL (SELECT * FROM pg_catalog.pg_class WHERE oid = indexrelid LIMIT 1) x
    WHERE indrelid = ANY (ARRAY(SELECT oid FROM tree UNION SELECT parent FROM given))),
acl AS (
    SELECT oid, relowner, '' AS columns, NULL AS attname, (aclexplode(relacl)).* FROM tree
    UNION ALL SELECT t.oid, relowner, format(' (%I)', attname), attname::text, (aclexplode(attacl)).*
    FROM tree t, LATERAL (SELECT * FROM pg_catalog.pg_attribute WHERE attrelid = t.oid AND NOT attisdropped OFFSET 0) a)
SELECT line, words FROM (
    SELECT 1, COALESCE((SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname) FROM pg_catalog.pg_constraint
                        WHERE conrelid = indrelid AND conindid = indexrelid AND contype IN ('p', 'u', 'x')), 'DROP INDEX ' || name),
           format('without the index %s', name)
    FROM given, idx i WHERE was -> 'indexes' @> to_jsonb(name) AND NOT relispartition AND indrelid <> parent AND NOT EXISTS (
        SELECT FROM idx p WHERE p.indrelid = parent AND p.indisunique = i.indisunique
                            AND regexp_replace(p.body, ' WITH \([^)]*\)', '') = regexp_replace(i.body, ' WITH \([^)]*\)', ''))
    UNION SELECT 2, format('REVOKE %s%s%s ON %s FROM %I', CASE WHEN privilege <> privilege_type THEN 'GRANT OPTION FOR ' END,
                           privilege_type, columns, a.oid::regclass, role), format('without %s%s for %s', privilege, columns, role)
    FROM given, acl a, unnest(ARRAY[privilege_type, privilege_type || CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END]) privilege,
         LATERAL (SELECT CASE grantee WHEN 0 THEN 'public' ELSE pg_get_userbyid(grantee) END) r(role)
    WHERE grantee <> relowner AND was -> 'privileges' ->> concat(role, ' ', privilege, columns) IN (SELECT name FROM family)
      AND NOT EXISTS (SELECT FROM family f WHERE COALESCE(has_column_privilege(role, f.oid, attname, privilege),
                                                          has_table_privilege(role, f.oid, privilege)))
    UNION SELECT 3, format('ALTER TABLE %s OWNER TO %s', t.oid::regclass, p.relowner::regrole), format('with the owner %s', p.relowner::regrole)
    FROM given, tree t, family p
    WHERE p.oid = parent AND pg_get_userbyid(t.relowner) = was ->> 'owner' AND t.relowner NOT IN (SELECT relowner FROM family)
    UNION SELECT 0, format('ALTER TABLE %s ENABLE ROW LEVEL SECURITY', t.oid::regclass), 'with row security (but no policy of its own)'
    FROM tree t, gained WHERE security
    UNION SELECT 0, format('ALTER TABLE %s REPLICA IDENTITY FULL', t.oid::regclass), 'with REPLICA IDENTITY FULL'
    FROM tree t, gained WHERE full_identity AND t.relreplident = 'd'
) o(rank, line, words) ORDER BY rank, words, line
