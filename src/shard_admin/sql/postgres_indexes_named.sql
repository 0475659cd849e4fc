-- SPDX-License-Identifier: Apache-2.0
-- Begins a query with the indexes i of {shard}. Index names are unique in a schema, so users_age and by_day
-- of the table users become users_s0_age and users_s0__by_day in a shard. `original` is the name in the table
-- {table}, and `renamed` that in {new}. A name that would be too long is the first line of the index's comment.
WITH t AS (SELECT * FROM pg_class WHERE oid = '"{shard}"'::regclass),
named AS (
    SELECT i.*, c.relname, c.reloptions, nullif(regexp_replace(said, '^drover index [^\n]*\n?', ''), '') AS remark, CASE
        WHEN said ~ '^drover index ' THEN substr(split_part(said, chr(10), 1), 14)
        WHEN starts_with(c.relname, '{stem}__') THEN substr(c.relname, length('{stem}__') + 1)
        WHEN starts_with(c.relname, '{stem}_') THEN '{table}' || substr(c.relname, length('{stem}') + 1)
        ELSE c.relname END AS original
    FROM t JOIN pg_index i ON indrelid = t.oid AND indisvalid JOIN pg_class c ON c.oid = indexrelid,
         obj_description(c.oid, 'pg_class') said),
i AS (
    SELECT named.*, octet_length(wanted) > 56 AS is_long,
           CASE WHEN octet_length(wanted) > 56 THEN '{new}_' || left(md5(original), 6) ELSE wanted END AS renamed
    FROM named, concat('{new}', CASE WHEN original ~ '^{table}_[^_]' THEN substr(original, length('{table}') + 1)
                                     ELSE '__' || original END) wanted)
