-- SPDX-License-Identifier: Apache-2.0
-- Whether the login may read every table of the server, and so sees every foreign key.
SELECT count(*) FROM information_schema.user_privileges
WHERE privilege_type = 'SELECT' AND CAST(REPLACE(grantee, '''', '') AS BINARY) = CAST(CURRENT_USER() AS BINARY)
