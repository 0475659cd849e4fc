-- SPDX-License-Identifier: Apache-2.0
-- Ends a DO block that declares `tables` and `readers`. Leaves those tables, their sequences and drover's privileged
-- trigger functions to their owners. Readers keep a SELECT that they have, so that their dumps still work.
    line text;
BEGIN
    FOR line IN
        WITH c AS (SELECT * FROM pg_class WHERE oid = ANY (tables)
                   UNION ALL SELECT q.* FROM pg_depend JOIN pg_class q ON (q.tableoid, q.oid, relkind) = (classid, objid, 'S')
                   WHERE refclassid = classid AND refobjid = ANY (tables)),
        lists(object, owner, acl, is_whole) AS (
            SELECT 'TABLE ' || oid::regclass, relowner, relacl, true FROM c
            UNION ALL SELECT 'TABLE ' || oid::regclass, relowner, attacl, false
                FROM c JOIN pg_attribute ON attrelid = oid AND NOT attisdropped
            UNION ALL SELECT 'FUNCTION ' || p.oid::regprocedure, proowner, coalesce(proacl, acldefault('f', proowner)), false
                FROM pg_proc p JOIN c ON (pronamespace, proname) = (relnamespace, regexp_replace(relname, '^drover_log_', 'drover_capture_')::name)
                WHERE relname ~ '^drover_log_')
        SELECT format('REVOKE ALL ON %1$s FROM %2$I CASCADE' || CASE WHEN bool_or(is_whole AND privilege_type = 'SELECT')
                      AND md5(who) = ANY (readers) THEN '; GRANT SELECT ON %1$s TO %2$I' ELSE '' END, object, who)
        FROM lists, aclexplode(acl), coalesce(pg_get_userbyid(nullif(grantee, 0)), 'public') who
        WHERE grantee <> owner AND (privilege_type <> 'REFERENCES' OR object !~ '^TABLE "?drover_part_')
          AND pg_has_role(owner, 'USAGE') GROUP BY object, who
    LOOP
        EXECUTE line;
    END LOOP;
    -- The owners of the database and of the tables beside ours run pg_dump, which needs SELECT, and GRANT ON ALL TABLES, which
    -- needs any privilege. REFERENCES allows nothing on a foreign table.
    FOR line IN
        SELECT format('GRANT %s ON %s TO %I', privilege, c.oid::regclass, rolname)
        FROM pg_class c, pg_roles r, LATERAL (SELECT CASE relkind WHEN 'f' THEN 'REFERENCES' ELSE 'SELECT' END) p(privilege)
        WHERE c.oid = ANY (tables || to_regclass('drover_shards')::oid || ARRAY(
                  SELECT objid FROM pg_depend WHERE classid = refclassid AND refclassid = 'pg_class'::regclass AND refobjid = ANY (tables)))
          AND r.oid IN (SELECT datdba FROM pg_database WHERE datname = current_database()
                        UNION SELECT relowner FROM pg_class WHERE relnamespace = to_regnamespace(quote_ident(current_schema())))
          AND (relkind = 'f' OR relname = 'drover_shards'
               OR md5(rolname) = ANY (readers) AND (relkind = 'S' OR c.oid = ANY (tables)))
          AND pg_has_role(relowner, 'USAGE') AND NOT has_table_privilege(r.oid, c.oid, privilege)
    LOOP
        EXECUTE line;
    END LOOP;
END
