-- SPDX-License-Identifier: Apache-2.0
SELECT name, part, is_primary, 0 FROM (
    SELECT 'PRIMARY' AS name, name AS part, 1 AS is_primary, pk AS place FROM pragma_table_info(?2, ?1) WHERE pk
    UNION ALL
    SELECT i.name, c.name, 0, c.seqno FROM pragma_index_list(?2, ?1) i, pragma_index_info(i.name, ?1) c
    WHERE i."unique" AND NOT i.partial AND i.origin <> 'pk')
ORDER BY is_primary DESC, name, place
