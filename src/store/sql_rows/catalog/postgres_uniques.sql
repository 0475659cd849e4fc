-- SPDX-License-Identifier: Apache-2.0
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid)
SELECT c.relname::text, attname::text, indisprimary, NOT indimmediate
FROM pg_index JOIN pg_class c ON c.oid = indexrelid, unnest(indkey::int2[]) WITH ORDINALITY k(number, place),
     pg_attribute
WHERE indrelid = (SELECT oid FROM t) AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL
  AND place <= indnkeyatts AND attrelid = indrelid AND attnum = number
ORDER BY indisprimary DESC, 1, place
