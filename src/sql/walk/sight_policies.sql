-- SPDX-License-Identifier: Apache-2.0
-- What decides which rows this login sees. No row: it sees all. 'none': it can see none.
-- Otherwise a hash of its policies and of the custom settings that they read.
WITH t AS (SELECT to_regclass(format('%I.%I', ?::text, ?::text))::oid AS oid),
policy AS (SELECT polpermissive AS permits, pg_get_expr(polqual, polrelid) AS qual
           FROM pg_policy
           WHERE polrelid = (SELECT oid FROM t) AND polcmd IN ('*', 'r') AND polqual IS NOT NULL
             AND EXISTS (SELECT FROM unnest(polroles) r WHERE CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END))
SELECT CASE WHEN bool_or(permits AND qual <> 'false') AND bool_and(permits OR qual <> 'false')
            THEN encode(sha256(convert_to(string_agg(
                     concat(permits, qual, ARRAY(SELECT current_setting(m[1], true)
                                                 FROM regexp_matches(qual, 'current_setting[(]''(\w+[.][\w.]+)''', 'g') m)),
                     ' ' ORDER BY permits, qual), 'UTF8')), 'hex')
            ELSE 'none' END
FROM policy
HAVING (bool_or(permits AND qual = 'true') AND bool_and(permits OR qual = 'true')) IS NOT TRUE
   AND (SELECT CASE WHEN row_security_active(t.oid)
                    THEN /*probe*/pg_relation_size(t.oid)/*else 1*/ > 0
                         OR EXISTS (SELECT FROM pg_inherits WHERE inhparent = t.oid AND /*probe*/pg_relation_size(inhrelid)/*else 1*/ > 0)
                         OR EXISTS (SELECT FROM pg_partition_tree(t.oid) WHERE /*probe*/pg_relation_size(relid)/*else 1*/ > 0) END FROM t)
