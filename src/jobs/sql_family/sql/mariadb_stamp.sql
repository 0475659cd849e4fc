-- SPDX-License-Identifier: Apache-2.0
SELECT CAST(COALESCE(SUM(CRC32(CONCAT_WS(' ', ordinal_position, HEX(column_name), HEX(column_type),
                                         HEX(character_set_name)))), 0) AS SIGNED)
FROM information_schema.columns WHERE table_schema = ? AND table_name = ?
