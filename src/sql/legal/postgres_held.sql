-- The tables that have the rows of a legal hold. Parameters: the hold's schema, its table or '', and its "oid",
-- "parts", "newest" and ["kin", "columns"]; then another table.
-- Gives each table that has no held parent, and each that is a part of the other table: its oid, its name, whether
-- it has no held parent, whether it has left the hold's table, and 2 if it is the other table, 1 if a part of it, or 0.
WITH RECURSIVE h AS (
    SELECT ?::text AS schema, ?::text AS name, ?::text AS id, string_to_array(?::text, ' ')::oid[] AS parts,
        nullif(?::text, '')::oid AS newest, ?::text::jsonb AS names
), tables AS NOT MATERIALIZED (
    SELECT c.oid, nspname, relname, relkind, relhassubclass, relispartition
    FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
    WHERE c.relkind IN ('r', 'p', 'f') AND c.relpersistence <> 't'
), named AS (
    SELECT t.* FROM tables t, h WHERE nspname = h.schema AND h.name IN ('', relname::text) OR t.oid::text = h.id
), attached AS (
    SELECT oid FROM named
    UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN attached ON inhparent = attached.oid
), held AS (
    SELECT oid FROM attached
    UNION SELECT t.oid FROM tables t, h WHERE t.oid = ANY (h.parts)
    -- A detached partition bears no mark. One that is not on record is known by its columns, and by its name if it has more.
    UNION SELECT t.oid FROM tables t, h, named p
    WHERE h.name <> '' AND (p.relkind = 'p' OR p.relhassubclass) AND t.relkind = 'r' AND NOT t.relhassubclass
        AND CASE WHEN t.oid > h.newest AND NOT t.relispartition
            OR t.nspname = h.schema AND h.names -> 0 @> to_jsonb(t.relname)
        THEN (SELECT own @> parent AND (own <@ parent OR strpos(t.relname::text, h.name) > 0)
            OR own @> (h.names -> 1) AND (own <@ (h.names -> 1) OR strpos(t.relname::text, h.name) > 0) FROM (
            SELECT jsonb_agg(attname) FILTER (WHERE attrelid = t.oid) AS own,
                jsonb_agg(attname) FILTER (WHERE attrelid = p.oid) AS parent
            FROM pg_catalog.pg_attribute WHERE attrelid IN (t.oid, p.oid) AND attnum > 0 AND NOT attisdropped) columns)
        END
    UNION SELECT inhrelid FROM pg_catalog.pg_inherits JOIN held ON inhparent = held.oid
), own AS (
    SELECT oid, 2 AS place FROM tables WHERE nspname = ?::text AND relname = ?::text
    UNION SELECT inhrelid, 1 FROM pg_catalog.pg_inherits JOIN own ON inhparent = own.oid
)
SELECT * FROM (
    SELECT oid::text, format('%I.%I', nspname, relname),
        NOT EXISTS (SELECT FROM pg_catalog.pg_inherits WHERE inhrelid = t.oid AND inhparent IN (SELECT oid FROM held)) AS is_top,
        oid NOT IN (SELECT oid FROM attached), coalesce(place, 0) AS place
    FROM held JOIN tables t USING (oid) LEFT JOIN own USING (oid)
) found WHERE is_top OR place > 0
