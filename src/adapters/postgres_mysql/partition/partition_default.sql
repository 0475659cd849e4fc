-- SPDX-License-Identifier: Apache-2.0
-- A table's default partition and the columns that can be written, unless deleting from that partition runs triggers.
SELECT k.partdefid::regclass::text,
       (SELECT string_agg(quote_ident(attname), ', ') FROM pg_catalog.pg_attribute
        WHERE attrelid = k.partrelid AND attnum > 0 AND NOT attisdropped AND attgenerated = '')
FROM pg_catalog.pg_partitioned_table k
WHERE k.partrelid = ?::text::regclass AND k.partdefid <> 0 AND NOT EXISTS (
    SELECT 1 FROM pg_catalog.pg_trigger WHERE tgtype & 8 <> 0 AND tgrelid IN (SELECT relid FROM pg_catalog.pg_partition_tree(k.partdefid)))
