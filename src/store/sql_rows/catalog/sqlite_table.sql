-- SPDX-License-Identifier: Apache-2.0
SELECT 1, 0, 0, NULL, 0, 0, 1 FROM pragma_table_list(?2) WHERE schema = ?1 AND type <> 'view'
