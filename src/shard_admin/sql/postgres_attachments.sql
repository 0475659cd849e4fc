-- SPDX-License-Identifier: Apache-2.0
-- What depends on {shard} and does not move with it.
WITH t AS (SELECT * FROM pg_class WHERE oid = '"{shard}"'::regclass)
SELECT CASE WHEN ev_class = t.oid THEN 'rule ' || rulename ELSE 'view ' || ev_class::regclass END
    FROM t JOIN pg_depend ON refobjid = t.oid AND classid = 'pg_rewrite'::regclass JOIN pg_rewrite r ON r.oid = objid
UNION SELECT 'trigger ' || tgname FROM t JOIN pg_trigger ON tgrelid = t.oid AND NOT tgisinternal AND tgname !~ '^drover_'
UNION SELECT 'constraint ' || conname
    FROM t JOIN pg_constraint ON t.oid IN (conrelid, confrelid) AND (contype = 'f' OR NOT convalidated)
UNION SELECT 'row level security' FROM t WHERE relrowsecurity
UNION SELECT 'publication ' || pubname
    FROM t JOIN pg_publication_rel ON prrelid = t.oid JOIN pg_publication p ON p.oid = prpubid
