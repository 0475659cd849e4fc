-- SPDX-License-Identifier: Apache-2.0
-- The statements that move each sequence of {shard} past the values of its column, and never back: the lock keeps writers
-- from drawing numbers meanwhile. Each partition is asked by itself, so that its node finds the value.
SELECT DISTINCT 'DO ' || quote_literal(format(
    'DECLARE drover_n bigint := (SELECT %1$s(%2$I) FROM %3$s WHERE %2$I BETWEEN %4$s AND %5$s); BEGIN '
    'IF EXISTS (SELECT %7$s) THEN LOCK TABLE ONLY "{shard}" IN SHARE MODE; PERFORM setval(%6$L, drover_n) %7$s; END IF; END',
    CASE WHEN seqincrement > 0 THEN 'max' ELSE 'min' END, attname, coalesce(inhrelid, attrelid)::regclass,
    seqmin + (seqincrement < 0)::int, seqmax - (seqincrement > 0)::int, -- a row with the last number must not use up the sequence
    seqrelid::regclass,
    format('FROM %s WHERE drover_n %s last_value OR drover_n = last_value AND NOT is_called',
           seqrelid::regclass, CASE WHEN seqincrement > 0 THEN '>' ELSE '<' END)))
FROM pg_attribute JOIN pg_type y ON y.oid = atttypid AND typcategory = 'N' LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
JOIN pg_sequence ON seqrelid = pg_get_serial_sequence('"{shard}"', attname)::regclass
    OR pg_get_expr(adbin, adrelid) = format('nextval(%L::regclass)', seqrelid::regclass)
       AND has_sequence_privilege(seqrelid, 'SELECT') AND has_sequence_privilege(seqrelid, 'UPDATE')
LEFT JOIN pg_inherits ON inhparent = attrelid
WHERE attrelid = '"{shard}"'::regclass AND attnum > 0 AND NOT attisdropped
