/* SPDX-License-Identifier: Apache-2.0 */
/* Which SQL servers a legal hold applies to. Pure. */
#include "base/url.h"
#include "sql/legal/legal.h"

/* A word of MySQL ends with the URL's database, but a job can name any other of that server. */
static bool shares_server(const char *a, const char *b)
{
    for (struct dr_url_part rest = {a, strlen(a)}; rest.at != nullptr;) {
        const struct dr_url_part word = dr_url_next(&rest, ' ');
        const char *colon = memrchr(word.at, ':', word.len);
        if (colon != nullptr &&
            memmem(b, strlen(b), word.at, (size_t)(colon - word.at) + 1) != nullptr) {
            return true;
        }
    }
    return false;
}

/* MariaDB has no id that outlasts a restart, nor MySQL one for a failover. */
const struct dr_store_holds dr_mysql_holds = {DR_SQL_LEGAL_KEYS, .is_same = shares_server};
const struct dr_store_holds dr_postgres_holds = {DR_SQL_LEGAL_KEYS, .has_stable_identity = true};
