/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of sqldb.h that need nothing of a connection's state: single values and names. */
#include <string.h>

#include "sql/db/sqldb.h"

struct first_value {
    struct dr_arena *a;
    struct dr_value *out;
    bool is_found;
};

static enum dr_code keep_first(void *arg, const struct dr_value *value, uint32_t count,
                               struct dr_err *err)
{
    struct first_value *f = arg;
    if (f->is_found || count == 0) {
        return DR_OK; /* rows behind the first are read and dropped */
    }
    *f->out = value[0];
    if (value[0].type == DR_V_TEXT || value[0].type == DR_V_BLOB) {
        char *copy = dr_arena_alloc(f->a, value[0].len + 1);
        if (value[0].len > 0) {
            memcpy(copy, value[0].data, value[0].len);
        }
        copy[value[0].len] = '\0';
        f->out->data = copy;
    }
    f->is_found = true;
    return DR_OK;
}

enum dr_code dr_sqldb_value(struct dr_sqldb *db, const char *sql, const struct dr_value *param,
                            uint32_t param_count, struct dr_arena *a, struct dr_value *out,
                            bool *found_out, struct dr_err *err)
{
    struct first_value f = {.a = a, .out = out};
    *out = (struct dr_value){.type = DR_V_NULL};
    enum dr_code rc = dr_sqldb_query(db, sql, param, param_count, keep_first, &f, err);
    *found_out = rc == DR_OK && f.is_found;
    return rc;
}

bool dr_sqldb_is_utc(const char *zone)
{
    return strcmp(zone, "UTC") == 0 || strcmp(zone, "Etc/UTC") == 0 || strcmp(zone, "+00:00") == 0;
}

void dr_sql_quote_name(struct dr_str *out, const char *name)
{
    dr_str_addc(out, '"');
    for (; *name != '\0'; name++) {
        if (*name == '"') {
            dr_str_addc(out, '"');
        }
        dr_str_addc(out, *name);
    }
    dr_str_addc(out, '"');
}
