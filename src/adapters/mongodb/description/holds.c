/* SPDX-License-Identifier: Apache-2.0 */
/* Which MongoDB servers a legal hold applies to, and how its filter is read. Any thread. */
#include "data/mongosh.h"
#include "store/legal_hold.h"

/* The other words of an identity depend on the login. */
static bool lacks_lasting_id(const char *url_a, const char *a, const char *url_b, const char *b)
{
    return (strstr(a, "mongodb-set:") == nullptr || strstr(b, "mongodb-set:") == nullptr) &&
           (strstr(a, "mongodb-cluster:") == nullptr || strstr(b, "mongodb-cluster:") == nullptr);
}

static enum dr_code read_filter(const json_t *given, const char *table, json_t **out,
                                struct dr_err *err)
{
    return dr_mongosh_read("filter", given, dr_wall_now(), out, err);
}

const struct dr_store_holds dr_mongodb_holds = {
    "database table filter", .has_stable_identity = true, .may_be_same = lacks_lasting_id,
    .read_filter = read_filter};
