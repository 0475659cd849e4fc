-- SPDX-License-Identifier: Apache-2.0
-- A new foreign key shows as triggers on its parent.
SELECT relnatts + 10000 * (SELECT count(*) FROM pg_trigger WHERE tgrelid = c.oid)
FROM pg_class c WHERE oid = to_regclass(format('%I.%I', ?::text, ?::text))
