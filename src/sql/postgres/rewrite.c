/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites ? parameters as PostgreSQL's $n. Pure. */
#include "sql/postgres/postgres_private.h"
#include "sql/text/sqlscan.h"

void postgres_rewrite(const char *sql, struct dr_str *out, uint32_t *count_out)
{
    uint32_t count = 0;
    for (const char *at = sql; *at != '\0';) {
        if (at[0] == '?' && at[1] == '?') {
            dr_str_addc(out, '?'); /* the operator of jsonb */
            at += 2;
        } else if (*at == '?') {
            dr_str_addf(out, "$%u", ++count);
            at++;
        } else {
            const size_t len = dr_sql_scan_bytes(DR_SQL_POSTGRES, at);
            dr_str_addn(out, at, len);
            at += len;
        }
    }
    *count_out = count;
}
