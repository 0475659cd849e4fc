/* SPDX-License-Identifier: Apache-2.0 */
/* Compares column types, and asks the catalog for related tables. Runs on the caller's thread. */
#include "engine/undo/identity.h"

#include <string.h>
#include <strings.h>

#include <text/engine/undo/kin.sql.h>

/* Text that is stored as it is given: not padded, and not citext. */
static bool is_plain_text(const struct dr_sql_column *c)
{
    return c->logical == DR_LOGICAL_TEXT && strcasestr(c->type, "citext") == nullptr &&
           (strcasestr(c->type, "text") != nullptr || strcasestr(c->type, "var") != nullptr);
}

bool dr_identity_keeps_text(const struct dr_sql_column *from, const struct dr_sql_column *to)
{
    if (from->type == nullptr || to->type == nullptr || strcasecmp(from->type, to->type) == 0) {
        return true;
    }
    if (from->logical == DR_LOGICAL_INTEGER) {
        return to->logical == DR_LOGICAL_INTEGER ||
               (is_plain_text(to) && strstr(from->type, "zerofill") == nullptr);
    }
    return is_plain_text(from) && is_plain_text(to);
}

static enum dr_code take_kin(void *kin, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    return count == 1 ? dr_set_try_add(kin, value->data, value->len, err) : dr_fail_text(err);
}

enum dr_code dr_identity_kin(const char *url, const struct dr_sqldb_guards *guards,
                             struct dr_sqldb **db, const char *schema, const char *table,
                             struct dr_set *kin, struct dr_err *err)
{
    const struct dr_value param[] = {{.type = DR_V_TEXT, .data = schema, .len = strlen(schema)},
                                     {.type = DR_V_TEXT, .data = table, .len = strlen(table)}};
    if (*db == nullptr) {
        DR_TRY(dr_sqldb_open_guarded(url, guards, db, err));
    }
    return dr_sqldb_query(*db, kin_sql, param, 2, take_kin, kin, err);
}

bool dr_identity_may_be_gone(const char *url, const struct dr_sqldb_guards *guards,
                             struct dr_sqldb **db, const struct dr_sql_shape *shape)
{
    struct dr_err ignored = {};
    DR_AUTO(set) struct dr_set kin = {};
    const enum dr_code rc =
        dr_identity_kin(url, guards, db, shape->schema, shape->table, &kin, &ignored);
    return rc != DR_OK || kin.count == 0;
}
