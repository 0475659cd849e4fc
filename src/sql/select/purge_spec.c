/* SPDX-License-Identifier: Apache-2.0 */
/* The one reader of a stored selection of rows: table, expression, moment, key. Pure. */
#include "sql/select/purge_spec.h"

#include <string.h>

#include "base/json.h"
#include "base/json_scan.h"
#include "sql/parse/facts.h"
#include "sql/select/select.h"
#include "sql/text/sqltext.h"

constexpr size_t NAME_BYTES_MAX = 256;

static enum dr_code add_key(struct dr_purge_spec *spec, const char *name, size_t len,
                            struct dr_arena *a, struct dr_err *err)
{
    if (len == 0 || len > NAME_BYTES_MAX || spec->key_count == DR_KEY_PARTS_MAX) {
        return dr_fail(err, DR_INPUT, "key: 1 to %d column names are needed", DR_KEY_PARTS_MAX);
    }
    const char *copy = dr_arena_printf(a, "%.*s", (int)len, name);
    spec->key[spec->key_count++] = copy;
    return DR_OK;
}

/* ["a", "b"] or "a,b". */
static enum dr_code read_key(const json_t *j, struct dr_arena *a, struct dr_purge_spec *spec,
                             struct dr_err *err)
{
    if (json_is_string(j)) {
        const char *at = json_string_value(j);
        for (; *at != '\0'; at += *at == ',') {
            at += strspn(at, " ");
            size_t len = strcspn(at, ",");
            size_t trimmed = len;
            while (trimmed > 0 && at[trimmed - 1] == ' ') {
                trimmed--;
            }
            DR_TRY(add_key(spec, at, trimmed, a, err));
            at += len;
        }
        return DR_OK;
    }
    for (size_t i = 0; i < json_array_size(j); i++) {
        const char *name = json_string_value(json_array_get(j, i));
        if (name == nullptr) {
            return dr_fail(err, DR_INPUT, "key: a column's name must be a string");
        }
        DR_TRY(add_key(spec, name, strlen(name), a, err));
    }
    return DR_OK;
}

static void read_table(const char *schema, const json_t *job, struct dr_arena *a,
                       struct dr_purge_spec *out)
{
    const char *table = dr_json_get_text(job, "table");
    const char *database = dr_json_get_text(job, "database");
    if (table == nullptr) {
        table = dr_json_get_text(job, "collection");
    }
    if (table == nullptr) {
        return;
    }
    bool is_whole = database == nullptr && strchr(table, '.') != nullptr;
    out->collection =
        is_whole ? dr_arena_strdup(a, table)
                 : dr_arena_printf(a, "%s.%s", database == nullptr ? schema : database, table);
    out->table = dr_arena_strdup(a, table);
}

static const char *copy_or_null(struct dr_arena *a, const char *text)
{
    return text == nullptr ? nullptr : dr_arena_strdup(a, text);
}

/* Leaves *out unchanged if `where` is NULL. A message calls it `name`. */
static enum dr_code take_where(const char *name, const char *where, bool is_postgres,
                               struct dr_arena *a, const char **out, struct dr_err *err)
{
    if (where == nullptr) {
        return DR_OK;
    }
    *out = dr_arena_strdup(a, where);
    return dr_sql_check_where(name, where, is_postgres, err);
}

static enum dr_code read_where(const json_t *job, const char *key, bool is_postgres,
                               struct dr_arena *a, const char **out, struct dr_err *err)
{
    return take_where(key, dr_json_get_text(job, key), is_postgres, a, out, err);
}

/* Cuts the next part off a slice, and checks it. *out is NULL if it is empty. */
static enum dr_code read_part(const char **rest, bool is_postgres, struct dr_arena *a,
                              const char **out, struct dr_err *err)
{
    const char *end = *rest + strcspn(*rest, DR_PURGE_SLICE_SEPARATOR);
    if (*end != '\0') {
        for (end = *rest; *end != '\0' && *end != *DR_PURGE_SLICE_SEPARATOR;) {
            end += dr_sql_token_bytes(end);
        }
    }
    char *part = dr_arena_memdup(a, *rest, (size_t)(end - *rest) + 1);
    part[end - *rest] = '\0';
    *rest = end + (*end != '\0');
    *out = *part == '\0' ? nullptr : part;
    return *out == nullptr ? DR_OK : dr_sql_check_where("slice", part, is_postgres, err);
}

static enum dr_code read_slice(const char *slice, bool is_postgres, struct dr_arena *a,
                               struct dr_purge_spec *out, struct dr_err *err)
{
    DR_TRY(read_part(&slice, is_postgres, a, &out->where, err));
    DR_TRY(read_part(&slice, is_postgres, a, &out->unchanged, err));
    DR_TRY(read_part(&slice, is_postgres, a, &out->assignments, err));
    return out->where != nullptr ? DR_OK : dr_fail(err, DR_INPUT, "slice: it has no condition");
}

/* Without a moment, the expression is that of a survey, or was checked and stored by version 0.1.
 */
static enum dr_code read_expression(const json_t *job, const struct dr_stored_moment *moment,
                                    enum dr_dialect dialect, struct dr_arena *a,
                                    struct dr_purge_spec *out, struct dr_err *err)
{
    const bool is_postgres = dialect == DR_SQL_POSTGRES;
    const char *written = dr_json_get_text(job, "where");
    out->is_slice = json_object_get(job, "slice") != nullptr;
    const bool is_ranked = json_object_get(job, "keep_newest") != nullptr;
    out->is_fixed = out->is_slice && !is_ranked;
    if (out->is_slice) {
        DR_TRY(read_slice(dr_json_get_string(job, "slice"), is_postgres, a, out, err));
        out->reads_other_rows = !is_ranked && dr_sql_has_subquery(dialect, out->where);
        return DR_OK;
    }
    out->reads_other_rows = !is_ranked && dr_sql_may_have_subquery(written);
    out->written = copy_or_null(a, written);
    if (moment->where != nullptr) {
        return take_where("where", moment->where, is_postgres, a, &out->where, err);
    }
    struct dr_err ignored = {};
    if (written == nullptr ||
        dr_sql_check_where("where", written, is_postgres, &ignored) == DR_OK) {
        out->where = out->written;
        return DR_OK;
    }
    return dr_sql_translate_loosely(dialect, "where", written, a, &out->where, err);
}

/* `zone` may be NULL. A message calls it `name`. */
static enum dr_code check_zone(const char *name, const char *zone, struct dr_err *err)
{
    if (zone != nullptr && !dr_sql_is_zone_name(zone)) {
        return dr_fail(err, DR_INPUT, "%s: \"%.80s\" is not a time zone", name, zone);
    }
    return DR_OK;
}

const char *dr_purge_zone(const char *zone)
{
    return dr_sqldb_is_utc(zone) ? nullptr : zone;
}

const char *dr_purge_zone_of(const struct dr_stored_moment *moment)
{
    if (moment->styled_zone != nullptr) {
        return moment->styled_zone;
    }
    return moment->timezone == nullptr ? nullptr : dr_purge_zone(moment->timezone);
}

void dr_purge_spec_narrow(struct dr_purge_spec *spec, struct dr_arena *a)
{
    if (spec->unmasked == nullptr || spec->where == nullptr) {
        return;
    }
    spec->where = dr_arena_printf(a, "(%s) AND (%s)", spec->where, spec->unmasked);
}

/* A stored request without a moment was planned in UTC, and keeps that meaning. */
static enum dr_code read_selection(const json_t *job, enum dr_dialect dialect, struct dr_arena *a,
                                   struct dr_purge_spec *out, struct dr_err *err)
{
    const struct dr_stored_moment moment = dr_stored_moment_of(job);
    const char *named_zone = dr_json_get_text(job, "where_timezone");
    DR_TRY(read_expression(job, &moment, dialect, a, out, err));
    DR_TRY(check_zone("where_timezone", named_zone, err));
    DR_TRY(check_zone("timezone", moment.timezone, err));
    out->named_zone = copy_or_null(a, named_zone);
    out->zone = copy_or_null(a, dr_purge_zone_of(&moment));
    out->clock_us = dr_json_get_integer(job, "clock_us");
    out->listed_index = copy_or_null(a, moment.listed_index);
    out->finding_index = copy_or_null(a, moment.finding_index);
    out->must_not_sort = moment.must_not_sort;
    if (json_array_size(moment.last_row) == 0) {
        return DR_OK;
    }
    return dr_bound_from_json(moment.last_row, a, &out->last_row, err);
}

static enum dr_code read_spec(const char *schema, const json_t *job, enum dr_dialect dialect,
                              struct dr_arena *a, struct dr_purge_spec *out, struct dr_err *err)
{
    const json_t *last = json_object_get(job, "last_key");
    if (!json_is_object(job)) {
        return dr_fail(err, DR_INPUT, "the request is not a JSON object");
    }
    read_table(schema, job, a, out);
    DR_TRY(read_selection(job, dialect, a, out, err));
    DR_TRY(read_where(job, "unmasked", dialect == DR_SQL_POSTGRES, a, &out->unmasked, err));
    if (out->assignments == nullptr) { /* else the slice has its own */
        DR_TRY(
            read_where(job, "assignments", dialect == DR_SQL_POSTGRES, a, &out->assignments, err));
    }
    const char *set_earlier = dr_json_get_text(job, "set_earlier");
    out->set_earlier = copy_or_null(a, set_earlier);
    out->keeps_rows = out->unmasked != nullptr || out->assignments != nullptr;
    dr_purge_spec_narrow(out, a);
    DR_TRY(read_key(json_object_get(job, "key"), a, out, err));
    enum dr_code rc = DR_OK;
    if (last != nullptr && !json_is_null(last) &&
        !(json_is_array(last) && json_array_size(last) == 0)) {
        rc = dr_bound_from_json(last, a, &out->last, err);
        if (rc != DR_OK) {
            dr_wrap(err, "last_key");
        }
    }
    const char *mode = dr_json_get_text(job, "mode");
    out->drops_table = mode != nullptr && strcmp(mode, "drop") == 0;
    out->drops_partitions = dr_json_get_flag(job, "drop_partitions");
    out->allow_no_key = dr_json_get_flag(job, "allow_no_key");
    return rc;
}

/* A slice is most of its spec, and the library reads a text many times slower than this does. Moves
 * one whose only escapes are quotes to `slice`, and the other text to `rest`. */
static bool split_slice(const char *text, struct dr_str *slice, struct dr_str *rest)
{
    const struct dr_json_span found =
        dr_json_scan_member((struct dr_json_span){text, strlen(text)}, "slice");
    if (found.at == nullptr || *found.at != '"') {
        return false;
    }
    const char *end = found.at + found.len - 1;
    for (const char *at = found.at + 1; at < end;) {
        const char *escape = memchr(at, '\\', (size_t)(end - at));
        if (escape != nullptr && escape[1] != '"') {
            return false;
        }
        dr_str_addn(slice, at, (size_t)((escape != nullptr ? escape : end) - at));
        dr_str_add(slice, escape != nullptr ? "\"" : "");
        at = escape != nullptr ? escape + 2 : end;
    }
    dr_str_addf(rest, "%.*s%s", (int)(found.at + 1 - text), text, end);
    return true;
}

enum dr_code dr_purge_spec_parse(const char *text, const char *schema, enum dr_dialect dialect,
                                 struct dr_arena *a, struct dr_purge_spec *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    *out = (struct dr_purge_spec){};
    if (text == nullptr) {
        return DR_OK;
    }
    DR_AUTO(str) struct dr_str slice = {};
    DR_AUTO(str) struct dr_str rest = {};
    const bool is_split = split_slice(text, &slice, &rest);
    text = is_split ? rest.data : text;
    DR_TRY(dr_json_parse("request", text, strlen(text), &job, err));
    if (is_split) {
        DR_TRY(
            dr_json_set(job, "slice", json_stringn_nocheck(dr_str_text(&slice), slice.len), err));
    }
    return read_spec(schema, job, dialect, a, out, err);
}
