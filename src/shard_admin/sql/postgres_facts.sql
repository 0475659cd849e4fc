-- Describes the front or shard {shard} in lines of "KIND text". dr_front_describe explains the kinds.
WITH RECURSIVE t AS (SELECT * FROM pg_class WHERE oid = '"{shard}"'::regclass),
k AS (SELECT coalesce((SELECT partattrs[0] FROM pg_partitioned_table WHERE partrelid = t.oid AND partstrat = 'h'),
                      (SELECT indkey[0] FROM pg_index WHERE indrelid = t.oid AND indisprimary)) AS attnum FROM t),
db AS (SELECT CASE WHEN 'B' < 'a'::text THEN 'C'
                   ELSE coalesce(to_json(d) ->> 'daticulocale', to_json(d) ->> 'datlocale', split_part(datcollate, '.', 1))
              END AS locale
       FROM pg_database d WHERE datname = current_database()),
a AS (
    SELECT a.*, quote_ident(attname) AS name, a.attnum = k.attnum AS is_key,
           regexp_replace(format_type(atttypid, atttypmod), '^("[^"]*"|\w+)\.', '') AS type,
           CASE WHEN collname IS NOT NULL THEN format(' in %s with collation %s', getdatabaseencoding(),
                                                      CASE collname WHEN 'default' THEN locale ELSE collname END)
                WHEN atttypid = 'money'::regtype THEN ' written ' || 1000::money
                ELSE '' END AS locale
    FROM t JOIN pg_attribute a ON attrelid = t.oid AND attnum > 0 AND NOT attisdropped
    LEFT JOIN pg_collation l ON l.oid = attcollation, k, db),
-- Each column's type, and the types that it is made of.
parts(attnum, type, collation_id) AS (
    SELECT attnum, atttypid, attcollation FROM a
    UNION SELECT p.attnum, part.* FROM parts p JOIN pg_type y ON y.oid = p.type, LATERAL (
        VALUES (y.typbasetype, p.collation_id), (y.typelem, p.collation_id)
        UNION SELECT rngsubtype, rngcollation FROM pg_range WHERE y.oid IN (rngtypid, rngmultitypid)
        UNION SELECT atttypid, attcollation FROM pg_attribute WHERE attrelid = y.typrelid AND attnum > 0) part)
SELECT 'columns column ' || name || ' ' || type || locale || CASE WHEN attnotnull THEN ' NOT NULL' ELSE '' END FROM a
UNION ALL SELECT 'columns the shard key ' || name FROM a WHERE is_key
UNION ALL SELECT format('columns the enum type %s (%s)', typname, string_agg(enumlabel, ', ' ORDER BY enumsortorder))
    FROM pg_type y JOIN pg_enum ON enumtypid = y.oid WHERE y.oid IN (SELECT type FROM parts) GROUP BY y.oid, typname
UNION ALL SELECT format('places %s %s', option_value, right(srvname, 16))
    FROM t JOIN pg_inherits ON inhparent = t.oid JOIN pg_foreign_table ON ftrelid = inhrelid
    JOIN pg_foreign_server s ON s.oid = ftserver, pg_options_to_table(ftoptions) WHERE option_name = 'table_name'
UNION ALL SELECT 'rules ' || pg_get_constraintdef(k.oid)
    FROM t JOIN pg_constraint k ON conrelid = t.oid AND contype IN ('p', 'c')
UNION ALL SELECT 'rules an index ' || substring(pg_get_indexdef(indexrelid) FROM 'USING .*')
    FROM t JOIN pg_index ON indrelid = t.oid AND NOT indisprimary
UNION ALL SELECT 'key ' || attname FROM a WHERE is_key
UNION ALL SELECT concat_ws(' ', 'hash', attnum, atttypid, attcollation) FROM a WHERE is_key
UNION ALL SELECT 'numbered ' || attnum FROM a WHERE pg_get_serial_sequence('"{shard}"', attname) IS NOT NULL
UNION ALL SELECT DISTINCT 'flaws ' || CASE
    WHEN typname ~ '^reg' AND typnamespace = 'pg_catalog'::regnamespace THEN
        format('column %s has the type %s, whose values mean something else on each server; use text', name, typname)
    WHEN is_key AND typtype = 'e' THEN
        format('the shard key %s has an enum type, which every front and every restored dump hashes differently; use text', name)
    WHEN is_key AND NOT collisdeterministic THEN
        format('the shard key %s has a nondeterministic collation, whose hash depends on the version of ICU; use citext', name)
    END
    FROM a JOIN parts p USING (attnum) JOIN pg_type y ON y.oid = p.type LEFT JOIN pg_collation l ON l.oid = collation_id
UNION ALL SELECT 'loose ' || substring(pg_get_indexdef(indexrelid) FROM '\(.*')
    FROM t JOIN pg_index ON indrelid = t.oid AND indisunique, k WHERE k.attnum <> ALL (indkey)
UNION ALL SELECT DISTINCT 'outdated grants on its partitions bypass its own grants or policies'
    FROM t JOIN pg_inherits ON inhparent = t.oid JOIN pg_class p ON p.oid = inhrelid, aclexplode(p.relacl)
    WHERE grantee <> p.relowner AND privilege_type <> 'REFERENCES' AND (t.relrowsecurity
        OR NOT has_table_privilege(coalesce(pg_get_userbyid(nullif(grantee, 0)), 'public'), t.oid, privilege_type))
UNION ALL SELECT DISTINCT 'outdated only superusers can use it, because a node has no password'
    FROM t JOIN pg_inherits ON inhparent = t.oid JOIN pg_foreign_table ON ftrelid = inhrelid
    JOIN pg_user_mappings ON srvid = ftserver AND umuser = 0 WHERE umoptions::text !~ 'password(_required)?='
UNION ALL SELECT 'outdated joins fetch the whole table, and deadlocks across nodes never end' FROM t
    WHERE relkind = 'p' AND EXISTS (
        SELECT FROM pg_inherits JOIN pg_foreign_table ON ftrelid = inhrelid JOIN pg_foreign_server s ON s.oid = ftserver
        WHERE inhparent = t.oid AND srvoptions::text !~ 'use_remote_estimate=')
UNION ALL SELECT 'outdated it does not check new rows against its policies' FROM t WHERE relkind = 'p' AND relrowsecurity
    AND NOT EXISTS (SELECT FROM pg_trigger WHERE (tgrelid, tgname, tgenabled) = (t.oid, 'drover_policies', 'A'))
UNION ALL SELECT 'outdated it declares no primary key' FROM t
    WHERE relkind = 'p' AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = t.oid AND indisprimary)
UNION ALL SELECT 'outdated writes with ctid, ONLY or a subquery can change the wrong rows, and a guard will refuse them (docs/guides/fronts.md)' FROM t WHERE relkind = 'p'
    AND 2 > (SELECT count(*) FROM pg_trigger WHERE tgrelid = t.oid AND tgname IN ('drover_key', 'drover_writes') AND tgenabled = 'A')
UNION ALL SELECT 'outdated a restored copy of it could use the live shards' FROM t WHERE relkind = 'p'
    AND NOT EXISTS (SELECT FROM pg_trigger WHERE (tgrelid, tgname, tgenabled) = (t.oid, 'drover_mark', 'A'))
UNION ALL SELECT 'broken its users need EXECUTE on ' || p.oid::regproc || ', which was revoked from PUBLIC'
    FROM t JOIN pg_trigger g ON (tgrelid, tgname) = (t.oid, 'drover_mark') JOIN pg_depend ON (classid, objid) = (g.tableoid, g.oid)
    JOIN pg_proc p ON (refclassid, refobjid) = (p.tableoid, p.oid) WHERE NOT has_function_privilege('public', p.oid, 'EXECUTE')
