/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the "moment" of an SQL job. Its names are a stored format. No state. */
#include "sql/text/stored_moment.h"

#include <string.h>

#include "base/json_build.h"
#include "sql/text/sqltext.h"

static json_t *get_typed(const json_t *object, const char *key, json_type type)
{
    json_t *value = json_object_get(object, key);
    return value != nullptr && json_typeof(value) == type ? value : nullptr;
}

struct dr_stored_moment dr_stored_moment_from_json(const json_t *object)
{
    return (struct dr_stored_moment){.is_present = json_is_object(object),
                                     .at_us = dr_json_get_integer(object, "at_us"),
                                     .local = dr_json_get_text(object, "local"),
                                     .timezone = dr_json_get_text(object, "timezone"),
                                     .styled_zone = dr_json_get_text(object, "styled_zone"),
                                     .where = dr_json_get_text(object, "where"),
                                     .written_where = dr_json_get_text(object, "written_where"),
                                     .fixed_where = dr_json_get_text(object, "fixed_where"),
                                     .warnings = get_typed(object, "warnings", JSON_ARRAY),
                                     .last_row = get_typed(object, "last_row", JSON_ARRAY),
                                     .finding_index = dr_json_get_text(object, "finding_index"),
                                     .listed_index = dr_json_get_text(object, "listed_index"),
                                     .must_not_sort = dr_json_get_flag(object, "must_not_sort"),
                                     .sight = dr_json_get_text(object, "sight"),
                                     .dest_identity = dr_json_get_text(object, "dest_identity"),
                                     .values = get_typed(object, "values", JSON_OBJECT)};
}

struct dr_stored_moment dr_stored_moment_of(const json_t *holder)
{
    return dr_stored_moment_from_json(json_object_get(holder, DR_STORED_MOMENT_KEY));
}

static void put_text(json_t **object, const char *key, const char *text)
{
    if (text != nullptr) {
        dr_json_put(object, key, json_string(text));
    }
}

static void put_shared(json_t **object, const char *key, json_t *value)
{
    if (value != nullptr) {
        dr_json_put(object, key, json_incref(value));
    }
}

/* NULL if a text is not UTF-8. */
static json_t *to_json(const struct dr_stored_moment *m)
{
    json_t *object = json_object();
    dr_json_put(&object, "at_us", json_integer(m->at_us));
    put_text(&object, "local", m->local);
    put_text(&object, "timezone", m->timezone);
    put_text(&object, "styled_zone", m->styled_zone);
    put_text(&object, "where", m->where);
    put_text(&object, "written_where", m->written_where);
    put_text(&object, "fixed_where", m->fixed_where);
    put_shared(&object, "warnings", m->warnings);
    put_shared(&object, "last_row", m->last_row);
    put_text(&object, "finding_index", m->finding_index);
    put_text(&object, "listed_index", m->listed_index);
    if (m->must_not_sort) {
        dr_json_put(&object, "must_not_sort", json_true());
    }
    put_text(&object, "sight", m->sight);
    put_text(&object, "dest_identity", m->dest_identity);
    put_shared(&object, "values", m->values);
    return object;
}

enum dr_code dr_stored_moment_put(json_t *holder, const struct dr_stored_moment *m,
                                  struct dr_err *err)
{
    if (!m->is_present) {
        (void)json_object_del(holder, DR_STORED_MOMENT_KEY);
        return DR_OK;
    }
    return dr_json_set(holder, DR_STORED_MOMENT_KEY, to_json(m), err);
}

struct dr_stored_moment dr_stored_moment_at(const struct dr_sql_clock *clock, const char *where,
                                            struct dr_arena *a)
{
    return (struct dr_stored_moment){.is_present = true,
                                     .at_us = clock->at_us,
                                     .local = dr_sql_clock_local_text(clock, a),
                                     .timezone = dr_arena_strdup(a, clock->zone),
                                     .where = dr_arena_strdup(a, where)};
}

enum dr_code dr_stored_moment_add_ages(struct dr_stored_moment *m, const char *age_where,
                                       bool is_postgres, struct dr_arena *a, struct dr_err *err)
{
    if (age_where == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_sql_check_where("age_where", age_where, is_postgres, err));
    m->written_where = m->where;
    if (strcmp(m->written_where, DR_SQL_EVERY_ROW) == 0) {
        m->where = dr_arena_strdup(a, age_where);
    } else {
        m->where = dr_arena_printf(a, "(%s) AND %s", m->written_where, age_where);
    }
    return DR_OK;
}
