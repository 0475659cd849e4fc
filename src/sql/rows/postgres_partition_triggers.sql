-- SPDX-License-Identifier: Apache-2.0
-- For trial.c: a partition with a trigger that the partitioned table lacks, for one of the events.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid)
SELECT tgrelid::regclass::text FROM t, pg_partition_tree(t.oid) p JOIN pg_trigger g ON tgrelid = relid
WHERE p.level > 0 AND NOT tgisinternal AND tgenabled IN ('O', 'A') AND tgtype & ?::int <> 0
  AND NOT EXISTS (SELECT FROM pg_trigger WHERE tgrelid = t.oid AND tgname = g.tgname)
ORDER BY 1 LIMIT 1
