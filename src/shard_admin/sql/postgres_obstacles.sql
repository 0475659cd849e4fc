-- SPDX-License-Identifier: Apache-2.0
-- What would not work after a swap of {shard}, as shard_admin/plain.h describes it.
WITH RECURSIVE t AS (SELECT *, oid::regclass AS name, coalesce(obj_description(oid, 'pg_class'), '') !~ '^drover:'
                  AND oid NOT IN (SELECT tgrelid FROM pg_trigger WHERE tgname = 'drover_key') AS is_plain
           FROM pg_class WHERE oid = '"{shard}"'::regclass),
pk AS (SELECT k.* FROM t JOIN pg_constraint k ON conrelid = t.oid AND contype = 'p'),
-- All that is dropped with the table: its row type, indexes, partitions and so on. The swap hands over a serial's sequence.
parts(class, id) AS (
    SELECT 'pg_class'::regclass::oid, oid FROM t
    UNION SELECT classid, objid FROM parts JOIN pg_depend ON (refclassid, refobjid) = (class, id) AND deptype IN ('a', 'i', 'P', 'S')
        WHERE deptype <> 'a' OR NOT EXISTS (SELECT FROM pg_sequence WHERE (classid, objid) = ('pg_class'::regclass, seqrelid))),
-- What else refers to these by OID. A view can follow the swap if it uses only the table and its key.
users AS (SELECT DISTINCT classid, objid, v.oid::regclass AS view, v.relkind, v.relowner
          FROM t, parts JOIN pg_depend ON (refclassid, refobjid, deptype) = (class, id, 'n')
          LEFT JOIN pg_rewrite r ON (r.tableoid, r.oid) = (classid, objid) AND rulename = '_RETURN'
          LEFT JOIN pg_class v ON v.oid = ev_class AND (class = 'pg_constraint'::regclass OR id = '"{shard}"'::regclass)
          WHERE (classid, objid) NOT IN (TABLE parts UNION ALL SELECT tableoid, oid FROM pg_constraint WHERE confrelid = t.oid)),
bound(name, effect) AS (
    SELECT 'view:' || view, format('it belongs to %s; connect as that role or as a superuser', relowner::regrole)
        FROM users WHERE relkind = 'v' AND NOT pg_has_role(relowner, 'USAGE')
    UNION ALL SELECT coalesce('view:' || view, pg_describe_object(classid, objid, 0)),
                     'it would keep using the old table; drop it, and create it again afterwards'
        FROM users WHERE relkind IS DISTINCT FROM 'v'
    UNION ALL SELECT pg_describe_object(refclassid, refobjid, 0), 'the table is a member of it; use ALTER EXTENSION ... DROP'
        FROM parts JOIN pg_depend ON (classid, objid, deptype) = (class, id, 'e')),
flaws(name, effect) AS (
    SELECT 'table', 'only an ordinary table can be distributed' FROM t WHERE is_plain AND relkind <> 'r'
    UNION ALL SELECT 'inheritance', 'it is a partition, or takes part in inheritance; detach it' FROM t
        WHERE is_plain AND relkind = 'r' AND EXISTS (SELECT FROM pg_inherits WHERE t.oid IN (inhrelid, inhparent))
    UNION ALL SELECT 'primary-key', 'rows are placed by their primary key; add one' FROM t
        WHERE is_plain AND NOT EXISTS (SELECT FROM pk)
    UNION ALL SELECT 'subscription:' || subname, 'it cannot write to a front; take the table out of its publication, and refresh it'
        FROM t JOIN pg_subscription_rel ON srrelid = t.oid JOIN pg_subscription s ON s.oid = srsubid
    UNION ALL SELECT 'owner', format('connect as %s or as a superuser', relowner::regrole) FROM t
        WHERE NOT pg_has_role(relowner, 'USAGE')
    UNION ALL SELECT 'row-security', 'its policies hide rows from this account; use one with BYPASSRLS' FROM t
        WHERE row_security_active(oid)
    UNION ALL SELECT 'constraint:' || conname, CASE WHEN contype IN ('c', 'n') THEN 'shards would check the old rows; validate or drop it'
                                                    ELSE 'shards have no exclusion or deferrable constraints; replace it' END
        FROM t JOIN pg_constraint ON conrelid = t.oid AND is_plain
        WHERE contype = 'x' OR contype IN ('p', 'u') AND condeferrable OR contype IN ('c', 'n') AND NOT convalidated),
changes(name, effect, off, back, valid, remark) AS (
    SELECT 'foreign-key:' || conname, format('from %s to %s; it is dropped', conrelid::regclass, confrelid::regclass),
           format('ALTER TABLE %s DROP CONSTRAINT IF EXISTS %I', conrelid::regclass, conname),
           format('ALTER TABLE %s ADD CONSTRAINT %I %s %s', conrelid::regclass, conname, pg_get_constraintdef(k.oid),
                  CASE WHEN convalidated AND c.relkind = 'r' THEN 'NOT VALID' END),
           CASE WHEN convalidated THEN format('ALTER TABLE %s VALIDATE CONSTRAINT %I', conrelid::regclass, conname) END,
           format('CONSTRAINT %I ON %s IS ', conname, conrelid::regclass) || quote_literal(obj_description(k.oid, 'pg_constraint'))
        FROM t JOIN pg_constraint k ON t.oid IN (conrelid, confrelid) AND contype = 'f' AND conparentid = 0
        JOIN pg_class c ON c.oid = conrelid
    UNION ALL SELECT 'trigger:' || tgname, 'it is dropped', format('DROP TRIGGER IF EXISTS %I ON %s', tgname, name),
           pg_get_triggerdef(g.oid), format('ALTER TABLE %s %s TRIGGER %I', name,
               CASE tgenabled WHEN 'D' THEN 'DISABLE' WHEN 'A' THEN 'ENABLE ALWAYS' WHEN 'R' THEN 'ENABLE REPLICA' ELSE 'ENABLE' END, tgname),
           format('TRIGGER %I ON %s IS ', tgname, name) || quote_literal(obj_description(g.oid, 'pg_trigger'))
        FROM t JOIN pg_trigger g ON tgrelid = t.oid AND NOT tgisinternal AND tgname !~ '^drover_'
    UNION ALL SELECT 'rule:' || rulename, 'it is dropped', format('DROP RULE IF EXISTS %I ON %s', rulename, name),
           pg_get_ruledef(r.oid), format('ALTER TABLE %s %s RULE %I', name,
               CASE ev_enabled WHEN 'D' THEN 'DISABLE' WHEN 'A' THEN 'ENABLE ALWAYS' WHEN 'R' THEN 'ENABLE REPLICA' ELSE 'ENABLE' END, rulename),
           format('RULE %I ON %s IS ', rulename, name) || quote_literal(obj_description(r.oid, 'pg_rewrite'))
        FROM t JOIN pg_rewrite r ON ev_class = t.oid AND rulename <> '_RETURN'
    UNION ALL SELECT 'publication:' || pubname,
           CASE WHEN r.oid IS NULL THEN 'subscribers get no more rows of it, and will need the tables drover_* and {shard}_dr_*'
                ELSE 'the table leaves it' END,
           CASE WHEN r.oid IS NULL THEN '' ELSE format('DO %L', format(
               'BEGIN ALTER PUBLICATION %I DROP TABLE %s; EXCEPTION WHEN undefined_object THEN END', pubname, name)) END,
           CASE WHEN r.oid IS NOT NULL THEN format('ALTER PUBLICATION %I ADD TABLE %s %s %s', pubname, name,
               (SELECT '(' || string_agg(quote_ident(c), ', ') || ')' FROM jsonb_array_elements_text(to_jsonb(v) -> 'attnames') c
                WHERE to_jsonb(r) ->> 'prattrs' IS NOT NULL), 'WHERE (' || (to_jsonb(v) ->> 'rowfilter') || ')') END, NULL, NULL
        FROM t JOIN pg_publication_tables v ON (schemaname, tablename) = (current_schema(), relname)
        JOIN pg_publication p USING (pubname) LEFT JOIN pg_publication_rel r ON (prpubid, prrelid) = (p.oid, t.oid)),
limits(name, effect) AS (
    SELECT 'view:' || view, 'it will read through the front, which fetches the rows for its joins and sums'
        FROM users WHERE relkind = 'v' AND pg_has_role(relowner, 'USAGE')
    UNION SELECT 'tablespace:' || spcname, 'the shards, and the table that undistribute makes, will be in the default tablespace'
        FROM t JOIN pg_class c ON c.oid = t.oid OR c.oid IN (SELECT indexrelid FROM pg_index WHERE indrelid = t.oid)
        JOIN pg_tablespace s ON s.oid = c.reltablespace
    UNION ALL SELECT 'type:' || reloftype::regtype, 'the table will no longer be OF this type' FROM t WHERE reloftype <> 0
    UNION SELECT 'security-labels', 'they are lost' FROM t JOIN pg_seclabel ON (classoid, objoid) = ('pg_class'::regclass, t.oid)
    UNION ALL SELECT 'unique:' || c.relname, 'it lacks the shard key, so it will hold only within each shard'
        FROM pk JOIN pg_index ON indrelid = conrelid AND indisunique AND indisvalid JOIN pg_class c ON c.oid = indexrelid
        WHERE conkey[1] <> ALL ((indkey::int2[])[0:indnkeyatts - 1])
    UNION ALL SELECT 'row-security', 'its policies move to the front, which then writes row by row; the nodes and further fronts do not apply them, '
        'and INSERT ... RETURNING is not checked against those for SELECT'
        FROM t WHERE relrowsecurity AND NOT row_security_active(oid)
    UNION ALL SELECT 'upserts', 'INSERT ... ON CONFLICT will fail, except for DO NOTHING without a list of columns')
SELECT json_build_object('name', name, 'effect', effect)::text FROM flaws
UNION ALL SELECT json_build_object('name', name, 'effect', effect, 'bound', true)::text FROM bound
UNION ALL SELECT json_strip_nulls(json_build_object('name', name, 'effect', effect, 'off', off, 'on', back, 'check', valid,
                                                    'comment', 'COMMENT ON ' || remark))::text
    FROM changes
UNION ALL SELECT json_build_object('name', limits.name, 'effect', effect, 'off', '', 'follows', limits.name ~ '^view:')::text
    FROM limits, t WHERE is_plain
ORDER BY 1
