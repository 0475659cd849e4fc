-- SPDX-License-Identifier: Apache-2.0
-- For each trigger that an INSERT into a table would run: the statements that disable it, and enable it again.
SELECT format('ALTER TABLE %s DISABLE TRIGGER %I', tgrelid::regclass, tgname),
       format('ALTER TABLE %s ENABLE %sTRIGGER %I', tgrelid::regclass, CASE tgenabled WHEN 'A' THEN 'ALWAYS ' END, tgname)
FROM pg_catalog.pg_trigger g
WHERE tgrelid = ?::text::regclass AND tgtype & 4 <> 0 AND tgenabled IN ('O', 'A') AND NOT EXISTS (
    SELECT FROM pg_catalog.pg_constraint k WHERE k.oid = g.tgconstraint AND k.contype <> 't')
