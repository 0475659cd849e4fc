/* SPDX-License-Identifier: Apache-2.0 */
/* Reads single values. Needs nothing of a connection's state. */
#include <string.h>
#include <strings.h>

#include "base/words.h"
#include "sql/db/script.h"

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

int64_t dr_sql_int(const struct dr_value *v)
{
    char buf[32];
    int64_t i = 0;
    size_t length = 0;
    if (v->type == DR_V_INT) {
        return v->i;
    }
    if (v->type == DR_V_REAL) {
        return v->r >= 9.2e18 ? INT64_MAX : v->r <= -9.2e18 ? INT64_MIN : (int64_t)v->r;
    }
    if (v->type != DR_V_TEXT) {
        return 0;
    }
    const char *text = v->data;
    while (length < v->len && length + 1 < sizeof buf &&
           ((text[length] >= '0' && text[length] <= '9') || (length == 0 && text[0] == '-'))) {
        buf[length] = text[length];
        length++;
    }
    buf[length] = '\0';
    return dr_parse_i64(buf, &i) ? i : length > 18 ? INT64_MAX : 0;
}

char *dr_sql_text(struct dr_arena *a, const struct dr_value *v)
{
    if (v->type == DR_V_INT) {
        return dr_arena_printf(a, "%lld", (long long)v->i);
    }
    if (v->type == DR_V_REAL) {
        return dr_arena_printf(a, "%.17g", v->r);
    }
    if (v->type != DR_V_TEXT && v->type != DR_V_BLOB) {
        return nullptr;
    }
    char *copy = dr_arena_alloc(a, v->len + 1);
    if (v->len > 0) {
        memcpy(copy, v->data, v->len);
    }
    copy[v->len] = '\0';
    return copy;
}

bool dr_sql_is(const struct dr_value *v, const char *text)
{
    return (v->type == DR_V_TEXT || v->type == DR_V_BLOB) && v->len == strlen(text) &&
           strncasecmp(v->data, text, v->len) == 0;
}

/* Strict, so that restored values are never truncated. Zero and invalid dates are allowed, because
 * tables may hold them. Backslashes in strings stay escapes, as the users' own filters expect. */
#define OWN_MODE                                                                                   \
    "ANSI_QUOTES,NO_AUTO_VALUE_ON_ZERO,STRICT_ALL_TABLES,ALLOW_INVALID_DATES,"                     \
    "NO_ENGINE_SUBSTITUTION"

const char *dr_sqldb_own_mode(const struct dr_sqldb_info *info)
{
    const bool may_be_negative = strstr(info->sql_mode, "NO_UNSIGNED_SUBTRACTION") != nullptr;
    return may_be_negative ? OWN_MODE ",NO_UNSIGNED_SUBTRACTION" : OWN_MODE;
}

void dr_sqldb_widen_collation(char name[DR_SQLDB_COLLATION_BYTES])
{
    const char *rest = strchr(name, '_');
    const bool has_twin = rest != nullptr && dr_starts_with(name, "utf8") &&
                          strstr(rest, "mysql500") == nullptr && strstr(rest, "tolower") == nullptr;
    if (!has_twin) {
        rest = strstr(name, "_ci") != nullptr ? "_general_ci" : "_bin";
    }
    DR_AUTO(free) char *wide = dr_asprintf("utf8mb4%s", rest);
    dr_copy_text(name, DR_SQLDB_COLLATION_BYTES, wide);
}
