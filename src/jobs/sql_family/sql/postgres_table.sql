-- SPDX-License-Identifier: Apache-2.0
SELECT c.relname,
       CASE WHEN c.relkind NOT IN ('r', 'p') THEN 'it is not an ordinary table'
            WHEN c.relnamespace::regnamespace::text IN ('pg_catalog', 'information_schema')
                THEN 'it belongs to the database system'
            WHEN row_security_active(c.oid) THEN 'row security may hide rows from this user'
            WHEN EXISTS (SELECT FROM pg_rewrite WHERE ev_class = c.oid) THEN 'it has rules'
            WHEN c.relkind = 'r' AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid)
                THEN 'other tables inherit from it'
            WHEN EXISTS (SELECT FROM pg_constraint WHERE conparentid = 0 AND confrelid = ANY (parts))
                THEN 'a foreign key refers to one of its partitions'
            WHEN c.relreplident <> 'f'
                 AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid
                                 AND (indisreplident OR indisprimary AND c.relreplident = 'd'))
                 AND EXISTS (SELECT FROM pg_publication, pg_get_publication_tables(pubname::text) published
                             WHERE pubdelete AND published.relid = c.oid)
                THEN 'it is published without a replica identity (ALTER TABLE ... REPLICA IDENTITY)' END,
       events & 12 <> 0, events & 16 <> 0, c.relkind = 'p'
FROM pg_class c,
LATERAL (SELECT ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid) WHERE level > 0) parts) p,
LATERAL (SELECT bit_or(tgtype) events FROM pg_trigger
         WHERE tgrelid = ANY (parts || c.oid) AND NOT tgisinternal AND tgenabled IN ('O', 'A')) t
WHERE c.oid = to_regclass(format('%I.%I', ?::text, ?::text))
