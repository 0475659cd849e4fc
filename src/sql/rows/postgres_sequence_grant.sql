-- SPDX-License-Identifier: Apache-2.0
-- Continues a WITH that has "beyond": whether the table lacks a row with the highest id or a later one. Gives the GRANT that this login
-- needs if the column's sequence may have yet to reach that id, and postgres_sequence.sql could not move it there.
c AS (SELECT ?::text AS tab, ?::text AS col, ?::text::numeric AS id),
s AS MATERIALIZED (
    SELECT seqrelid, seqincrement AS step, seqstart, id, has_sequence_privilege(seqrelid, 'USAGE') AS may_draw,
           has_sequence_privilege(seqrelid, 'USAGE, SELECT') AS may_read, has_sequence_privilege(seqrelid, 'UPDATE') AS may_set
    FROM c, pg_sequence WHERE NOT seqcycle AND seqincrement > 0 AND id BETWEEN seqmin AND seqmax AND seqrelid = coalesce(
        (SELECT refobjid FROM pg_attribute JOIN pg_attrdef d ON (adrelid, adnum) = (attrelid, attnum)
         JOIN pg_depend ON classid = 'pg_attrdef'::regclass AND objid = d.oid AND refobjid <> attrelid
         WHERE attrelid = tab::regclass AND attname = col LIMIT 1),
        pg_get_serial_sequence(tab, col)::regclass))
SELECT format('GRANT USAGE, UPDATE ON SEQUENCE %s TO %I', seqrelid::regclass, current_user) FROM s
WHERE CASE WHEN NOT may_read THEN (TABLE beyond)
           WHEN may_set THEN false
           ELSE div(id - coalesce(pg_sequence_last_value(seqrelid), seqstart - step), step) > CASE WHEN may_draw THEN 1000000 ELSE 0 END END
