-- SPDX-License-Identifier: Apache-2.0
-- drover's notes, and the shards with the mark {stamp}, that an earlier release may have left open to default privileges.
-- Where drover works under several accounts, those may need the privileges.
SELECT c.oid FROM pg_class c
WHERE relnamespace = to_regnamespace(quote_ident(current_schema())) AND relkind = 'r'
  AND (relname IN ('drover_shards', 'drover_owners', 'drover_changes') OR starts_with(obj_description(c.oid, 'pg_class'), '{stamp}'))
  AND EXISTS (SELECT FROM pg_default_acl WHERE defaclrole = relowner AND defaclobjtype = 'r')
  -- Somebody has granted more by hand, as for a direct writer.
  AND NOT EXISTS (SELECT grantee, privilege_type FROM aclexplode(relacl) WHERE grantee NOT IN (0, relowner)
                  EXCEPT SELECT grantee, privilege_type FROM pg_default_acl, aclexplode(defaclacl) WHERE defaclrole = relowner AND defaclobjtype = 'r')
  AND NOT EXISTS (SELECT FROM pg_class o WHERE o.relnamespace = c.relnamespace AND o.relowner <> c.relowner
                  AND (o.relname ~ '^drover_' AND o.relkind = 'f' OR o.relkind = 'r' AND obj_description(o.oid, 'pg_class') ~ '^drover:'))
