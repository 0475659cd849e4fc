-- SPDX-License-Identifier: Apache-2.0
-- What makes a partition and its own partitions again, in order. Each row is a member of the definition and a text for it.
-- The tables start as copies of the parent as it is by then. "create" and "attach" must succeed, and "fit" should.
-- So should "triggers", once the parent's are there.
-- The second parameter is what partition_list.sql says of the siblings. LIMIT and OFFSET make each lookup use an index.
WITH tree AS (
    SELECT c.*, t.level, format('%I.%I', n.nspname, c.relname) AS name, t.parentrelid AS parent_oid,
           (SELECT format('%I.%I', m.nspname, p.relname) FROM pg_catalog.pg_class p
            JOIN pg_catalog.pg_namespace m ON m.oid = p.relnamespace WHERE p.oid = t.parentrelid) AS parent
    FROM pg_catalog.pg_partition_tree(to_regclass(?::text)) t
    CROSS JOIN LATERAL (SELECT * FROM pg_catalog.pg_class WHERE oid = t.relid AND relispartition LIMIT 1) c
    CROSS JOIN LATERAL (SELECT nspname FROM pg_catalog.pg_namespace WHERE oid = c.relnamespace LIMIT 1) n),
top AS (SELECT * FROM tree WHERE level = 0),
col AS (
    SELECT t.name, a.*, p.attnotnull AS top_not_null, p.attstorage AS top_storage,
           (SELECT pg_get_expr(adbin, CASE WHEN adbin::text ~ ':varno' THEN adrelid ELSE 0 END)
            FROM pg_catalog.pg_attrdef WHERE adrelid = a.attrelid AND adnum = a.attnum) AS own_default,
           (SELECT pg_get_expr(adbin, CASE WHEN adbin::text ~ ':varno' THEN adrelid ELSE 0 END)
            FROM pg_catalog.pg_attrdef WHERE adrelid = p.attrelid AND adnum = p.attnum) AS top_default
    FROM top, tree t,
         LATERAL (SELECT * FROM pg_catalog.pg_attribute WHERE attrelid = t.oid AND attnum > 0 AND NOT attisdropped OFFSET 0) a,
         LATERAL (SELECT * FROM pg_catalog.pg_attribute WHERE attrelid = top.parent_oid AND attname = a.attname LIMIT 1) p),
idx AS (
    SELECT t.name AS table_name, i.*, x.relname, x.reltablespace, x.reloptions, format('%s.%I', x.relnamespace::regnamespace, x.relname) AS name,
           EXISTS (SELECT 1 FROM pg_catalog.pg_constraint k WHERE k.conrelid = t.oid AND k.conindid = x.oid AND k.contype <> 'f' OFFSET 0) AS is_constraint
    FROM tree t, LATERAL (SELECT * FROM pg_catalog.pg_index WHERE indrelid = t.oid AND indisvalid OFFSET 0) i,
         LATERAL (SELECT * FROM pg_catalog.pg_class WHERE oid = i.indexrelid LIMIT 1) x),
con AS (
    SELECT t.name, k.* FROM top, tree t, LATERAL (SELECT * FROM pg_catalog.pg_constraint WHERE conrelid = t.oid OFFSET 0) k
    WHERE k.contype IN ('p', 'u', 'x') OR (k.contype = 'f' AND k.conparentid = 0) OR (k.contype = 'c' AND NOT EXISTS (
        SELECT 1 FROM pg_catalog.pg_constraint p WHERE p.conrelid = top.parent_oid AND p.conname = k.conname OFFSET 0))),
acl AS (
    SELECT name, '' AS columns, NULL AS attname, (aclexplode(relacl)).* FROM tree
    UNION ALL SELECT name, format(' (%I)', attname), attname::text, (aclexplode(attacl)).* FROM col),
-- For each privilege, another table on which the role has it: '' for the parent, or else the newest such sibling.
shared AS (
    SELECT concat(role, ' ', privilege, columns) AS key,
           CASE WHEN COALESCE(has_column_privilege(role, parent_oid, attname, privilege), has_table_privilege(role, parent_oid, privilege))
           THEN '' ELSE (
               SELECT format('%s.%I', c.relnamespace::regnamespace, c.relname)
               FROM (SELECT o FROM unnest(ARRAY(SELECT inhrelid FROM pg_catalog.pg_inherits WHERE inhparent = parent_oid
                                                AND inhrelid <> top.oid ORDER BY 1 DESC)) o
                     WHERE COALESCE(has_column_privilege(role, o, attname, privilege), has_table_privilege(role, o, privilege)) LIMIT 1) f
               JOIN pg_catalog.pg_class c ON c.oid = f.o) END AS witness
    FROM top, LATERAL (
        SELECT DISTINCT CASE grantee WHEN 0 THEN 'public' ELSE pg_get_userbyid(grantee) END AS role, privilege, columns, attname
        FROM acl, unnest(ARRAY[privilege_type, privilege_type || CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END]) privilege
        WHERE grantee <> top.relowner) a)
SELECT member, line FROM (
    SELECT 0, 'schema', relnamespace::regnamespace::text FROM top
    UNION ALL SELECT 0, 'tables', jsonb_agg(name ORDER BY name)::text FROM tree
    UNION ALL SELECT 0, 'parent', parent FROM top
    UNION ALL SELECT 0, 'inherited', (?::text::jsonb || jsonb_build_object( -- for partition_outdated.sql
        'id', top.name, 'indexes', ARRAY(SELECT name FROM idx WHERE EXISTS (
            SELECT FROM pg_partition_ancestors(indexrelid) a
            WHERE (SELECT i.indrelid FROM pg_catalog.pg_index i WHERE i.indexrelid = a.relid) = parent_oid) ORDER BY 1),
        'privileges', (SELECT jsonb_object_agg(key, witness) FROM shared WHERE witness IS NOT NULL),
        'owner', (SELECT pg_get_userbyid(relowner) FROM pg_catalog.pg_class WHERE oid = parent_oid)))::text FROM top
    UNION ALL SELECT 0, 'bound', pg_get_expr(relpartbound, oid) FROM top
    UNION ALL SELECT 0, 'condition', pg_get_partition_constraintdef(oid) FROM top
    UNION ALL SELECT 1, 'create', format('CREATE %sTABLE %s (LIKE %s INCLUDING DEFAULTS INCLUDING CONSTRAINTS INCLUDING GENERATED INCLUDING STORAGE%s)%s',
                                         CASE t.relpersistence WHEN 'u' THEN 'UNLOGGED ' END, t.name, top.parent,
                                         CASE WHEN current_setting('server_version_num')::int >= 140000 THEN ' INCLUDING COMPRESSION' END,
                                         COALESCE(' PARTITION BY ' || pg_get_partkeydef(t.oid),
                                                  (SELECT format(' USING %I', amname) FROM pg_catalog.pg_am WHERE oid = t.relam))) FROM top, tree t
    UNION ALL SELECT 2, 'fit', format('ALTER TABLE %s SET (%I = %L)', t.name, o.option_name, o.option_value) FROM tree t, pg_options_to_table(t.reloptions) o
    UNION ALL SELECT 2, 'fit', format('ALTER TABLE %s SET (toast.%I = %L)', t.name, o.option_name, o.option_value)
    FROM tree t, pg_options_to_table((SELECT reloptions FROM pg_catalog.pg_class WHERE oid = t.reltoastrelid)) o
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
    FROM tree t, LATERAL (SELECT * FROM pg_catalog.pg_trigger WHERE tgrelid = t.oid OFFSET 0) g
    WHERE g.tgenabled <> (SELECT tgenabled FROM pg_catalog.pg_trigger WHERE tgrelid = t.parent_oid AND tgname = g.tgname)
) d(rank, member, line) ORDER BY rank, line COLLATE "C"
