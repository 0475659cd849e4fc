-- SPDX-License-Identifier: Apache-2.0
-- Of the archived {label: oid}, the labels that were renamed and then added again, with their new names.
SELECT key, renamed.enumlabel::text FROM json_each_text(?::text::json)
JOIN pg_enum renamed ON renamed.oid = value::oid AND renamed.enumlabel <> key
JOIN pg_enum added ON added.enumtypid = renamed.enumtypid AND added.enumlabel = key
