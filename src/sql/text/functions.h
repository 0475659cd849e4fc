/* SPDX-License-Identifier: Apache-2.0 */
/* Lists of built-in functions, for dr_sql_token_is. */
#pragma once

/* Those of MariaDB and MySQL whose result depends only on their arguments. Their catalogs do not
 * list built-in or loaded functions. Types stand here for CAST. */
#define DR_SQL_PURE_FUNCTIONS                                                                      \
    "abs adddate addtime against ascii avg bin_to_uuid binary bit_count cast ceil ceiling char "   \
    "char_length character_length coalesce concat concat_ws conv convert convert_tz count crc32 "  \
    "date date_add date_format date_sub datediff datetime day dayname dayofmonth dayofweek "       \
    "dayofyear decimal elt extract field find_in_set floor from_days from_unixtime greatest hex "  \
    "hour if ifnull inet6_aton inet_aton inet_ntoa instr interval isnull json_contains "           \
    "json_contains_path json_extract json_length json_type json_unquote json_valid json_value "    \
    "last_day lcase least left length locate lower lpad ltrim makedate match max md5 mid min "     \
    "minute mod month nullif octet_length position pow power quarter regexp_instr regexp_like "    \
    "regexp_replace regexp_substr replace reverse right round row rpad rtrim second sha1 sha2 "    \
    "sign sqrt str_to_date strcmp subdate substr substring substring_index subtime sum time "      \
    "time_to_sec timediff timestamp timestampadd timestampdiff to_days to_seconds trim truncate "  \
    "ucase unhex unix_timestamp upper uuid_to_bin vector_dim week weekday year yearweek"
