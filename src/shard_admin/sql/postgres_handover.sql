-- SPDX-License-Identifier: Apache-2.0
-- Read before a swap and run after its renames: the statements that hand what belongs to {shard} over to {new}.
-- By then {shard} is called {old}, and {new} is called {shard}.
WITH t AS (SELECT * FROM pg_class WHERE oid = '"{shard}"'::regclass),
n AS (SELECT * FROM pg_class WHERE oid = '"{new}"'::regclass),
a AS (SELECT a.*, pg_get_expr(adbin, CASE WHEN adbin::text ~ ':varno' THEN adrelid ELSE 0 END) AS fallback, pg_get_serial_sequence('"{shard}"', attname) AS sequence
      FROM t JOIN pg_attribute a ON attrelid = t.oid AND attnum > 0 AND NOT attisdropped
      LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)),
numbered AS (SELECT a.*, q.*, c.relacl, c.relowner, c.relpersistence FROM a JOIN pg_sequence q ON seqrelid = sequence::regclass
             JOIN pg_class c ON c.oid = seqrelid),
lists(object, acl) AS (
    SELECT format('ON %I."{shard}"', current_schema()), relacl FROM t
    UNION ALL SELECT format('(%I) ON %I."{shard}"', attname, current_schema()), attacl FROM a
    UNION ALL SELECT 'ON SEQUENCE ' || sequence, relacl FROM numbered),
policies AS (SELECT * FROM pg_policies WHERE schemaname = current_schema()),
statistics AS (SELECT x.*, format('%s.%I', stxnamespace::regnamespace, stxname) AS name
               FROM t JOIN pg_statistic_ext x ON stxrelid = t.oid AND pg_has_role(stxowner, 'USAGE')),
statements(place, text) AS (
    SELECT 1, format('ALTER TABLE "{shard}" OWNER TO %s', relowner::regrole) FROM t
    UNION ALL SELECT 2, format('ALTER TABLE "{shard}" ALTER %I DROP IDENTITY', attname)
        FROM n JOIN pg_attribute ON attrelid = n.oid AND attidentity <> '' AND NOT attisdropped
    UNION ALL SELECT 3, format('ALTER TABLE ONLY "{shard}" ALTER %I %s', attname, coalesce('SET DEFAULT ' || fallback, 'DROP DEFAULT'))
        FROM a WHERE attgenerated = ''
    UNION ALL SELECT 3, format('ALTER TABLE ONLY "{shard}" ALTER %I SET STATISTICS %s', attname, attstattarget)
        FROM a WHERE attstattarget >= 0
    UNION ALL SELECT 4, format('ALTER SEQUENCE %s OWNED BY "{shard}".%I', sequence, attname) FROM numbered WHERE attidentity = ''
    -- The sequence of an identity cannot change its table. ALTER SEQUENCE locks it while it is replaced.
    UNION ALL SELECT 4, 'DO ' || quote_literal(format(
        'DECLARE s record; BEGIN ALTER SEQUENCE %1$s OWNER TO %2$s; SELECT * INTO s FROM %1$s; '
        'ALTER TABLE "{old}" ALTER %3$I DROP IDENTITY; ALTER TABLE "{shard}" ALTER %3$I ADD GENERATED %4$s AS IDENTITY '
        '(SEQUENCE NAME %1$s INCREMENT %5$s MINVALUE %6$s MAXVALUE %7$s START %8$s CACHE %9$s %10$s CYCLE); %11$s '
        'PERFORM setval(%1$L, s.last_value, s.is_called); END',
        sequence, relowner::regrole, attname, CASE attidentity WHEN 'a' THEN 'ALWAYS' ELSE 'BY DEFAULT' END,
        seqincrement, seqmin, seqmax, seqstart, seqcache, CASE WHEN NOT seqcycle THEN 'NO' END,
        CASE WHEN current_setting('server_version_num')::int >= 150000 THEN format(
            'ALTER SEQUENCE %s SET %s;', sequence, CASE relpersistence WHEN 'u' THEN 'UNLOGGED' ELSE 'LOGGED' END) END))
        FROM numbered WHERE attidentity <> ''
    UNION ALL SELECT 5, {close}
    UNION ALL SELECT 5, format('REVOKE %s ON "{shard}" FROM %s', privilege_type, relowner::regrole)
        FROM t, aclexplode(acldefault('r', relowner)) WHERE NOT relacl @> makeaclitem(relowner, relowner, privilege_type, false)
    -- Grants keep their order, and their grantor where this account can become it.
    UNION ALL SELECT 6, 'DO ' || quote_literal('BEGIN ' || string_agg(CASE WHEN is_passed_on
            THEN format('SET LOCAL ROLE %s; %s SET LOCAL ROLE %I;', grantor::regrole, line, current_user) ELSE line END,
            ' ' ORDER BY object ~ '^[(]', ordinality) || ' END')
        FROM t, lists, aclexplode(acl) WITH ORDINALITY g, LATERAL (
            SELECT format('GRANT %s %s TO %s %s;', privilege_type, object, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
                          CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END),
                   current_setting('is_superuser')::boolean AND has_schema_privilege(grantor, relnamespace, 'USAGE') AND EXISTS (
                       SELECT FROM aclexplode(acl) WITH ORDINALITY e WHERE e.ordinality < g.ordinality AND e.is_grantable
                       AND (e.grantee, e.privilege_type) = (g.grantor, g.privilege_type))) x(line, is_passed_on)
        WHERE grantee <> relowner
    UNION ALL SELECT 7, format('DROP POLICY %I ON "%s"', policyname, CASE tablename WHEN '{new}' THEN '{shard}' ELSE '{old}' END)
        FROM policies WHERE tablename IN ('{new}', '{shard}')
    UNION ALL SELECT 8, format('CREATE POLICY %I ON "{shard}" AS %s FOR %s TO %s %s %s', policyname, permissive, cmd,
                               (SELECT string_agg(quote_ident(r), ', ') FROM unnest(roles) r),
                               'USING (' || qual || ')', 'WITH CHECK (' || with_check || ')')
        FROM policies WHERE tablename = '{shard}'
    UNION ALL SELECT 8, format('ALTER TABLE "{shard}" %s ROW LEVEL SECURITY, %s FORCE ROW LEVEL SECURITY',
                               CASE WHEN relrowsecurity THEN 'ENABLE' ELSE 'DISABLE' END,
                               CASE WHEN NOT relforcerowsecurity THEN 'NO' END) FROM t
    UNION ALL SELECT 8, format('DO %L', format(
            'BEGIN DROP STATISTICS %1$s; %2$s; COMMENT ON STATISTICS %1$s IS %3$L; ALTER STATISTICS %1$s SET STATISTICS %4$s; '
            'ALTER STATISTICS %1$s OWNER TO %5$s; END', name, pg_get_statisticsobjdef(oid), obj_description(oid, 'pg_statistic_ext'),
            coalesce(stxstattarget, -1), stxowner::regrole)) FROM statistics
    UNION ALL SELECT 9, format('COMMENT ON SEQUENCE %s IS ', sequence) || quote_literal(obj_description(seqrelid, 'pg_class')) FROM numbered
    UNION ALL SELECT 9, format('COMMENT ON POLICY %I ON "{shard}" IS ', polname) || quote_literal(obj_description(p.oid, 'pg_policy'))
        FROM t JOIN pg_policy p ON polrelid = t.oid
    UNION ALL SELECT 9, format('COMMENT ON COLUMN "{shard}".%I IS ', attname) || quote_literal(col_description(attrelid, attnum)) FROM a
    UNION ALL SELECT 9, format('COMMENT ON TABLE "{shard}" IS %L', nullif(concat_ws(' ',
            substring(obj_description(n.oid, 'pg_class') FROM '^drover:\S+'),
            regexp_replace(obj_description(t.oid, 'pg_class'), '^drover:\S+ ?', '')), '')) FROM t, n
    UNION SELECT 9, format('CREATE OR REPLACE VIEW %s %s AS %s', v.oid::regclass,
                           'WITH (' || array_to_string(v.reloptions, ', ') || ')', pg_get_viewdef(v.oid))
        FROM t JOIN pg_depend ON refobjid = t.oid JOIN pg_rewrite r ON (r.tableoid, r.oid) = (classid, objid)
        JOIN pg_class v ON v.oid = ev_class AND v.relkind = 'v')
SELECT text FROM statements ORDER BY place
