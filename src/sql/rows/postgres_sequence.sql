-- SPDX-License-Identifier: Apache-2.0
-- Continues a WITH. If a column's sequence has yet to reach one of some ids, moves it past the "ends" of the column, unless that
-- would exhaust it. Short gaps are closed with nextval, which needs fewer privileges and cannot race with the application.
c AS (SELECT ?::text AS tab, ?::text AS col, ?::text::numeric[] AS ids),
s AS MATERIALIZED (
    SELECT seqrelid, seqincrement AS step, ids, seqmin, seqmax, coalesce(pg_sequence_last_value(seqrelid), nextval(seqrelid)) AS last
    FROM c, pg_sequence WHERE NOT seqcycle AND seqrelid = coalesce(
        (SELECT refobjid FROM pg_attribute JOIN pg_attrdef d ON (adrelid, adnum) = (attrelid, attnum)
         JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = d.oid AND refobjid <> attrelid
         WHERE attrelid = tab::regclass AND attname = col LIMIT 1),
        (SELECT to_regclass(substring(pg_get_expr(adbin, CASE WHEN adbin::text ~ ':varno' THEN adrelid ELSE 0 END) FROM '^nextval[(][(]''(.*)''::text[)]')) -- found by name at each call
         FROM pg_attribute JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum) WHERE attrelid = tab::regclass AND attname = col),
        pg_get_serial_sequence(tab, col)::regclass))
SELECT CASE WHEN steps > 1000 AND has_sequence_privilege(seqrelid, 'UPDATE') THEN setval(seqrelid, (last + steps * step)::bigint)
            WHEN steps <= 1000000 THEN (SELECT max(n) FROM (SELECT nextval(seqrelid) n FROM generate_series(1, steps::int)) taken) END
FROM s, LATERAL (SELECT max(div(id - last, step)) AS steps
                 FROM unnest(CASE WHEN greatest(div(ids[1] - last, step), div(ids[2] - last, step)) > 0 THEN (TABLE ends) END) id
                 WHERE id + step BETWEEN seqmin AND seqmax) gap
WHERE steps > 0
