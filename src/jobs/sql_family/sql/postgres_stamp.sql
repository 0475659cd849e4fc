-- SPDX-License-Identifier: Apache-2.0
-- A new foreign key shows as triggers on its parent.
SELECT relnatts + 10000 * (SELECT count(*) FROM pg_trigger WHERE tgrelid = c.oid)
       + 10000000 * (SELECT sum(hashtext(concat(attnum, attname, ' ', atttypid, ' ', atttypmod)) & 65535)
                     FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0)
FROM pg_class c WHERE oid = to_regclass(format('%I.%I', ?::text, ?::text))
