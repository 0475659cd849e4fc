-- SPDX-License-Identifier: Apache-2.0
-- For trial.c: a function that may act outside the transaction, and that a trigger or one of the database's own functions uses.
-- It is written in another language than the server's, and is not from one of the well-known extensions that do no such thing.
WITH own AS MATERIALIZED (
    SELECT lower(prosrc) AS code FROM pg_proc f JOIN pg_language l ON l.oid = prolang
    WHERE f.oid >= 16384 AND lanname IN ('sql', 'plpgsql')
      AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_proc'::regclass AND objid = f.oid AND deptype = 'e')
    UNION ALL SELECT lower(pg_get_ruledef(oid)) FROM pg_rewrite WHERE ev_type <> '1' AND oid >= 16384)
SELECT proname::text FROM pg_proc f JOIN pg_language l ON l.oid = prolang
WHERE f.oid >= 16384 AND provolatile = 'v' AND lanname NOT IN ('sql', 'plpgsql', 'internal')
  AND COALESCE(probin, '') !~ '/(autoinc|insert_username|lo|moddatetime|pgcrypto|postgis.*|refint|tcn|timescaledb.*|uuid-ossp)$'
  AND (EXISTS (SELECT FROM pg_trigger WHERE tgfoid = f.oid AND tgenabled <> 'D')
       OR EXISTS (SELECT FROM own WHERE strpos(code, lower(proname) || '(') + strpos(code, lower(proname) || ' (') > 0))
ORDER BY 1 LIMIT 1
