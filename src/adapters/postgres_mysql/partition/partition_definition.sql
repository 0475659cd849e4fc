-- SPDX-License-Identifier: Apache-2.0
-- What makes a partition and its own partitions again, in order. Each row is a member of the definition and a text for it.
-- The tables start as copies of the parent as it is by then. "create" and "attach" must succeed, and "fit" should.
-- So should "triggers", once the parent's are there.
WITH tree AS (
    SELECT c.*, t.level, format('%I.%I', n.nspname, c.relname) AS name, t.parentrelid AS parent_oid,
           (SELECT format('%I.%I', m.nspname, p.relname) FROM pg_catalog.pg_class p
            JOIN pg_catalog.pg_namespace m ON m.oid = p.relnamespace WHERE p.oid = t.parentrelid) AS parent
    FROM pg_catalog.pg_partition_tree(to_regclass(?::text)) t
    JOIN pg_catalog.pg_class c ON c.oid = t.relid AND c.relispartition
    JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace),
top AS (SELECT * FROM tree WHERE level = 0),
col AS (
    SELECT t.name, a.*, pg_get_expr(d.adbin, d.adrelid) AS own_default, pg_get_expr(e.adbin, e.adrelid) AS top_default,
           p.attnotnull AS top_not_null, p.attstorage AS top_storage
    FROM top, tree t JOIN pg_catalog.pg_attribute a ON a.attrelid = t.oid AND a.attnum > 0 AND NOT a.attisdropped
    LEFT JOIN pg_catalog.pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum,
    pg_catalog.pg_attribute p LEFT JOIN pg_catalog.pg_attrdef e ON e.adrelid = p.attrelid AND e.adnum = p.attnum
    WHERE p.attrelid = top.parent_oid AND p.attname = a.attname),
idx AS (
    SELECT t.name AS table_name, i.*, x.relname, x.reltablespace, x.reloptions, format('%s.%I', x.relnamespace::regnamespace, x.relname) AS name,
           EXISTS (SELECT 1 FROM pg_catalog.pg_constraint k WHERE k.conrelid = t.oid AND k.conindid = x.oid AND k.contype <> 'f') AS is_constraint
    FROM tree t JOIN pg_catalog.pg_index i ON i.indrelid = t.oid AND i.indisvalid JOIN pg_catalog.pg_class x ON x.oid = i.indexrelid),
con AS (
    SELECT t.name, k.* FROM top, tree t JOIN pg_catalog.pg_constraint k ON k.conrelid = t.oid
    WHERE k.contype IN ('p', 'u', 'x') OR (k.contype = 'f' AND k.conparentid = 0) OR (k.contype = 'c' AND NOT EXISTS (
        SELECT 1 FROM pg_catalog.pg_constraint p WHERE p.conrelid = top.parent_oid AND p.conname = k.conname))),
acl AS (
    SELECT name, '' AS columns, NULL AS attname, (aclexplode(relacl)).* FROM tree
    UNION ALL SELECT name, format(' (%I)', attname), attname::text, (aclexplode(attacl)).* FROM col),
-- For each privilege, another table on which the role has it: '' for the parent, or else the newest such sibling.
shared AS (
    SELECT concat(role, ' ', privilege, columns) AS key, (
        SELECT CASE c.oid WHEN parent_oid THEN '' ELSE format('%s.%I', c.relnamespace::regnamespace, c.relname) END
        FROM (SELECT o FROM unnest(parent_oid || ARRAY(SELECT inhrelid FROM pg_catalog.pg_inherits WHERE inhparent = parent_oid
                                                       AND inhrelid <> top.oid ORDER BY 1 DESC)) o
              WHERE COALESCE(has_column_privilege(role, o, attname, privilege), has_table_privilege(role, o, privilege)) LIMIT 1) f
        JOIN pg_catalog.pg_class c ON c.oid = f.o) AS witness
    FROM top, LATERAL (
        SELECT DISTINCT CASE grantee WHEN 0 THEN 'public' ELSE pg_get_userbyid(grantee) END AS role, privilege, columns, attname
        FROM acl, unnest(ARRAY[privilege_type, privilege_type || CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END]) privilege
        WHERE grantee <> top.relowner) a)
SELECT member, line FROM (
    SELECT 0, 'schema', relnamespace::regnamespace::text FROM top
    UNION ALL SELECT 0, 'tables', jsonb_agg(name ORDER BY name)::text FROM tree
    UNION ALL SELECT 0, 'parent', parent FROM top
    UNION ALL SELECT 0, 'inherited', jsonb_build_object( -- for partition_outdated.sql
        'id', top.name, 'indexes', ARRAY(SELECT name FROM idx WHERE EXISTS (
            SELECT FROM pg_partition_ancestors(indexrelid) a JOIN pg_catalog.pg_index i ON i.indexrelid = a.relid
            WHERE i.indrelid = parent_oid) ORDER BY 1),
        'privileges', (SELECT jsonb_object_agg(key, witness) FROM shared WHERE witness IS NOT NULL),
        'owner', (SELECT pg_get_userbyid(relowner) FROM pg_catalog.pg_class WHERE oid = parent_oid),
        'had_security', siblings.security, 'had_full_identity', siblings.full_identity)::text FROM top, LATERAL (
            SELECT bool_or(s.relrowsecurity) AS security, bool_or(s.relreplident = 'f') AS full_identity
            FROM pg_catalog.pg_inherits JOIN pg_catalog.pg_class s ON s.oid = inhrelid WHERE inhparent = parent_oid) siblings
    UNION ALL SELECT 0, 'bound', pg_get_expr(relpartbound, oid) FROM top
    UNION ALL SELECT 0, 'condition', pg_get_partition_constraintdef(oid) FROM top
    UNION ALL SELECT 1, 'create', format('CREATE %sTABLE %s (LIKE %s INCLUDING DEFAULTS INCLUDING CONSTRAINTS INCLUDING GENERATED INCLUDING STORAGE%s)%s',
                                         CASE t.relpersistence WHEN 'u' THEN 'UNLOGGED ' END, t.name, top.parent,
                                         CASE WHEN current_setting('server_version_num')::int >= 140000 THEN ' INCLUDING COMPRESSION' END,
                                         COALESCE(' PARTITION BY ' || pg_get_partkeydef(t.oid),
                                                  (SELECT format(' USING %I', amname) FROM pg_catalog.pg_am WHERE oid = t.relam))) FROM top, tree t
    UNION ALL SELECT 2, 'fit', format('ALTER TABLE %s SET (%I = %L)', t.name, o.option_name, o.option_value) FROM tree t, pg_options_to_table(t.reloptions) o
    UNION ALL SELECT 2, 'fit', format('ALTER TABLE %s SET (toast.%I = %L)', t.name, o.option_name, o.option_value)
    FROM tree t JOIN pg_catalog.pg_class x ON x.oid = t.reltoastrelid, pg_options_to_table(x.reloptions) o
    UNION ALL SELECT 2, 'fit', format('ALTER TABLE %s SET TABLESPACE %I', name, spcname) FROM tree JOIN pg_catalog.pg_tablespace s ON s.oid = reltablespace
    UNION ALL SELECT 2, 'fit', format('ALTER TABLE %s ALTER %I %s', name, attname, change) FROM col, LATERAL (VALUES
        (CASE WHEN own_default IS DISTINCT FROM top_default AND attgenerated = '' THEN COALESCE('SET DEFAULT ' || own_default, 'DROP DEFAULT') END),
        (CASE WHEN attnotnull AND NOT top_not_null THEN 'SET NOT NULL' END),
        (CASE WHEN attstattarget >= 0 THEN 'SET STATISTICS ' || attstattarget END),
        ('SET (' || (SELECT string_agg(o, ', ') FROM unnest(attoptions) o WHERE o ~ '^n_distinct') || ')'),
        (CASE attstorage WHEN top_storage THEN NULL WHEN 'p' THEN 'SET STORAGE PLAIN' WHEN 'e' THEN 'SET STORAGE EXTERNAL'
                         WHEN 'm' THEN 'SET STORAGE MAIN' ELSE 'SET STORAGE EXTENDED' END),
        (CASE to_jsonb(col) ->> 'attcompression' WHEN 'p' THEN 'SET COMPRESSION pglz' WHEN 'l' THEN 'SET COMPRESSION lz4' END)) v(change)
    WHERE change IS NOT NULL
    UNION ALL SELECT 3, 'fit', format('ALTER TABLE %s ADD CONSTRAINT %I %s', name, conname, pg_get_constraintdef(oid)) FROM con
    UNION ALL SELECT 3, 'fit', pg_get_indexdef(indexrelid) FROM idx WHERE NOT is_constraint
    UNION ALL SELECT 4, 'fit', format('ALTER INDEX %s SET (%I = %L)', name, o.option_name, o.option_value)
    FROM idx, pg_options_to_table(reloptions) o WHERE is_constraint
    UNION ALL SELECT 4, 'fit', format('ALTER INDEX %s SET TABLESPACE %I', name, spcname) FROM idx JOIN pg_catalog.pg_tablespace s ON s.oid = reltablespace
    UNION ALL SELECT 4, 'fit', format('ALTER TABLE %s CLUSTER ON %I', table_name, relname) FROM idx WHERE indisclustered
    UNION ALL SELECT 4, 'fit', format('ALTER TABLE %s REPLICA IDENTITY USING INDEX %I', table_name, relname) FROM idx WHERE indisreplident
    UNION ALL SELECT 4, 'fit', format('ALTER TABLE %s REPLICA IDENTITY %s', name, CASE relreplident WHEN 'f' THEN 'FULL' ELSE 'NOTHING' END)
    FROM tree WHERE relreplident IN ('f', 'n')
    UNION ALL SELECT 4, 'fit', format('COMMENT ON %s IS %L', object, comment) FROM (
        SELECT 'TABLE ' || name, obj_description(oid, 'pg_class') FROM tree
        UNION ALL SELECT format('COLUMN %s.%I', name, attname), col_description(attrelid, attnum) FROM col
        UNION ALL SELECT 'INDEX ' || name, obj_description(indexrelid, 'pg_class') FROM idx
        UNION ALL SELECT format('CONSTRAINT %I ON %s', conname, name), obj_description(oid, 'pg_constraint') FROM con) c(object, comment)
    WHERE comment IS NOT NULL
    UNION ALL SELECT 5, 'fit', format('ALTER TABLE %s OWNER TO %s', name, relowner::regrole) FROM tree
    UNION ALL SELECT 6, 'fit', format('REVOKE ALL ON %s FROM %s', name, relowner::regrole) FROM tree WHERE relacl IS NOT NULL
    UNION ALL SELECT 7, 'fit', format('GRANT %s ON %s TO %s%s', string_agg(privilege_type || columns, ', ' ORDER BY privilege_type, columns), name,
                                      CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
                                      CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END) FROM acl GROUP BY name, grantee, is_grantable
    UNION ALL SELECT 1000 - level, 'attach', format('ALTER TABLE %s ATTACH PARTITION %s %s', parent, name, pg_get_expr(relpartbound, oid))
    FROM tree WHERE level > 0
    UNION ALL SELECT 2000 + level, 'triggers', format('ALTER TABLE %s %s TRIGGER %I', t.name, CASE g.tgenabled WHEN 'D' THEN 'DISABLE'
                                                      WHEN 'R' THEN 'ENABLE REPLICA' WHEN 'A' THEN 'ENABLE ALWAYS' ELSE 'ENABLE' END, g.tgname)
    FROM tree t JOIN pg_catalog.pg_trigger g ON g.tgrelid = t.oid
    JOIN pg_catalog.pg_trigger p ON p.tgrelid = t.parent_oid AND p.tgname = g.tgname AND p.tgenabled <> g.tgenabled
) d(rank, member, line) ORDER BY rank, line COLLATE "C"
