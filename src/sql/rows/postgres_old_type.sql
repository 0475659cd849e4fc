-- SPDX-License-Identifier: Apache-2.0
-- The type with an archived name, or the base of such a domain. An enum converts by its labels, which may be gone.
WITH RECURSIVE chain(oid) AS (SELECT to_regtype(?::text)::oid UNION SELECT typbasetype FROM chain JOIN pg_type USING (oid))
SELECT format_type(oid, -1) FROM chain JOIN pg_type USING (oid) WHERE typtype NOT IN ('d', 'e')
