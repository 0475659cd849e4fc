-- SPDX-License-Identifier: Apache-2.0
-- Changes with the table's description. A catalog row gets a new xmin whenever it is changed.
-- Every batch runs this; subqueries are quicker to plan than joins and unions.
SELECT concat(oid, ' ', xmin, row_security_active(oid),
              (SELECT sum(hashtext(xmin::text)) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0), ' ',
              (SELECT sum(hashtext(xmin::text)) FROM pg_index WHERE indrelid = c.oid), ' ',
              (SELECT sum(hashtext(xmin::text)) FROM pg_rewrite WHERE ev_class = c.oid), ' ',
              (SELECT sum((SELECT sum(hashtext(concat(xmin, (SELECT xmin FROM pg_proc WHERE oid = tgfoid))))
                           FROM pg_trigger WHERE tgrelid = part))
               FROM unnest(c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid) WHERE level > 0)) part), ' ',
              (SELECT sum(hashtext(pg_get_constraintdef(oid))) FROM pg_constraint WHERE conrelid = c.oid AND contype = 'f'))
FROM pg_class c WHERE oid = to_regclass(format('%I.%I', ?::text, ?::text))
