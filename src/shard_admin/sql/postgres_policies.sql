-- SPDX-License-Identifier: Apache-2.0
-- PostgreSQL does not check the rows that go to a foreign table against the policies. So the front {shard} gets a trigger that
-- does, but only while it has row security: a trigger for each row makes writes slower.
DO $policies$BEGIN
IF NOT (SELECT relrowsecurity FROM pg_class WHERE oid = '"{shard}"'::regclass) THEN
    IF to_regprocedure('"drover_policies_{stem}"()') IS NOT NULL THEN
        DROP FUNCTION "drover_policies_{stem}"() CASCADE;
    END IF;
    RETURN;
ELSIF EXISTS (SELECT FROM pg_trigger WHERE (tgrelid, tgname, tgenabled) = ('"{shard}"'::regclass, 'drover_policies', 'A')) THEN
    RETURN;
END IF;
-- The functions of a policy need the writer's search path, so this one names the schema of all that it uses, and has no operators.
CREATE OR REPLACE FUNCTION "drover_policies_{stem}"() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    front pg_catalog.oid := pg_catalog.pg_partition_root(TG_RELID);
    is_update boolean := pg_catalog.texteq(TG_OP, 'UPDATE');
    test pg_catalog.text;
    passes boolean;
BEGIN
    IF NOT pg_catalog.row_security_active(front) THEN
        RETURN NULL;
    END IF;
    -- An UPDATE that reads a column must also leave the row visible. Nearly all do.
    FOR test IN
        SELECT pg_catalog.format('SELECT (%s) AND %s FROM (SELECT ($1).*) AS %I',
            coalesce(pg_catalog.string_agg(condition, ' OR ') FILTER (WHERE polpermissive), 'false'),
            coalesce(pg_catalog.string_agg(condition, ' AND ') FILTER (WHERE NOT polpermissive), 'true'), relname)
        FROM pg_catalog.pg_class c CROSS JOIN (
            SELECT CASE WHEN is_update THEN 'w' ELSE 'a' END, false
            UNION ALL SELECT 'r', true WHERE is_update AND pg_catalog.has_any_column_privilege(front, 'SELECT')) AS k(command, is_read)
        LEFT JOIN LATERAL (
            SELECT polpermissive, pg_catalog.textcat('(', pg_catalog.textcat(pg_catalog.pg_get_expr(
                CASE WHEN is_read THEN polqual ELSE coalesce(polwithcheck, polqual) END, front), ')'))
            FROM pg_catalog.pg_policy
            WHERE pg_catalog.oideq(polrelid, front)
              AND (pg_catalog.chareq(polcmd, '*') OR pg_catalog.texteq(polcmd, command))
              AND EXISTS (SELECT FROM pg_catalog.unnest(polroles) r
                          WHERE pg_catalog.oideq(r, 0) OR pg_catalog.pg_has_role(r, 'USAGE'))) AS p(polpermissive, condition) ON true
        WHERE pg_catalog.oideq(c.oid, front) GROUP BY relname, command
    LOOP
        EXECUTE test INTO passes USING NEW;
        IF passes IS NOT TRUE THEN
            RAISE insufficient_privilege USING MESSAGE = 'new row violates row-level security policy for table "{table}"';
        END IF;
    END LOOP;
    RETURN NULL;
END$$;
CREATE OR REPLACE TRIGGER drover_policies AFTER INSERT OR UPDATE ON "{shard}" FOR EACH ROW EXECUTE FUNCTION "drover_policies_{stem}"();
ALTER TABLE "{shard}" ENABLE ALWAYS TRIGGER drover_policies;
END$policies$
