-- SPDX-License-Identifier: Apache-2.0
-- The statements that move each sequence of {shard} past the values of its column, and never back: the lock keeps writers
-- from drawing numbers meanwhile. Each partition is asked by itself, so that its node finds the value.
-- With drover.reach, only so many numbers ahead count. That range doubles as long as its far half has rows.
SELECT DISTINCT 'DO ' || quote_literal(format(
    'DECLARE drover_at numeric := (SELECT last_value FROM %6$s); drover_reach numeric := %1$L; '
    'drover_low bigint; drover_high bigint; drover_n bigint; BEGIN LOOP '
    'drover_low := greatest(%4$s, drover_at - abs(drover_reach)); drover_high := least(%5$s, drover_at + abs(drover_reach)); '
    'drover_n := %2$s(%3$s); EXIT WHEN ((drover_n - drover_at) / drover_reach > 0.5) IS NOT TRUE; drover_reach := 2 * drover_reach; END LOOP; '
    'IF EXISTS (SELECT %7$s) THEN LOCK TABLE ONLY "{shard}" IN SHARE MODE; PERFORM setval(%6$L, drover_n) %7$s; END IF; END',
    nullif(current_setting('drover.reach', true), '')::numeric * seqincrement, CASE WHEN seqincrement > 0 THEN 'greatest' ELSE 'least' END,
    (SELECT string_agg(format('(SELECT %s(%I) FROM %s WHERE %2$I BETWEEN drover_low AND drover_high)',
                              CASE WHEN seqincrement > 0 THEN 'max' ELSE 'min' END, attname, coalesce(inhrelid, attrelid)::regclass), ', ')
     FROM (SELECT) one LEFT JOIN pg_inherits ON inhparent = attrelid),
    seqmin + (seqincrement < 0)::int, seqmax - (seqincrement > 0)::int, -- a row with the last number must not use up the sequence
    seqrelid::regclass,
    format('FROM %s WHERE drover_n %s last_value OR drover_n = last_value AND NOT is_called',
           seqrelid::regclass, CASE WHEN seqincrement > 0 THEN '>' ELSE '<' END)))
FROM pg_attribute JOIN pg_type y ON y.oid = atttypid AND typcategory = 'N' LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
JOIN pg_sequence ON seqrelid = pg_get_serial_sequence('"{shard}"', attname)::regclass
    OR pg_get_expr(adbin, CASE WHEN adbin::text ~ ':varno' THEN adrelid ELSE 0 END) = format('nextval(%L::regclass)', seqrelid::regclass)
       AND has_sequence_privilege(seqrelid, 'SELECT') AND has_sequence_privilege(seqrelid, 'UPDATE')
WHERE attrelid = '"{shard}"'::regclass AND attnum > 0 AND NOT attisdropped
