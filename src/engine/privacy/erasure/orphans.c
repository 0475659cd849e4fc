/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the items that the rollback of an erasure would give to a stranger: those that were found
 * by a value of an item which has not come back, because another has its key or a unique value. The
 * record's places say which item was found from which, in any store. No state; any thread. */
#include <string.h>
#include <strings.h>

#include "base/json_build.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/queue/step_env.h"
#include "engine/undo/lost.h"

/* ---- the items that lines name ---- */

static bool append_value(void *text, const char *value, size_t bytes)
{
    dr_str_addf(text, "%.*s\n", (int)bytes, value);
    return true;
}

/* {TABLE AND COLUMNS: {"table", "key", "lines": {VALUES: line}}} */
void erasure_named_add(json_t *named, const json_t *line)
{
    DR_AUTO(str) struct dr_str form = {0};
    DR_AUTO(str) struct dr_str values = {0};
    json_t *key = json_object_get(line, "key");
    const char *column = NULL;
    json_t *value = NULL;
    dr_str_add(&form, dr_json_get_string(line, "table"));
    json_object_foreach(key, column, value)
    {
        dr_str_addf(&form, "\n%s", column);
        (void)erasure_json_value(value, append_value, &values);
    }
    if (json_object_get(named, dr_str_text(&form)) == NULL) {
        (void)json_object_set_new_nocheck(named, dr_str_text(&form),
                                          json_pack("{s:O*, s:O*, s:{}}", "table",
                                                    json_object_get(line, "table"), "key", key,
                                                    "lines"));
    }
    (void)json_object_set_nocheck(
        json_object_get(json_object_get(named, dr_str_text(&form)), "lines"), dr_str_text(&values),
        (json_t *)line);
}

const json_t *erasure_named_find(json_t *named, struct erasure_item *item)
{
    DR_AUTO(str) struct dr_str values = {0};
    const char *name = NULL, *column = NULL;
    json_t *form = NULL, *ignored = NULL;
    json_object_foreach(named, name, form)
    {
        if (!erasure_place_has_table(form, item->row->table)) {
            continue;
        }
        dr_str_clear(&values);
        json_object_foreach(json_object_get(form, "key"), column, ignored)
        {
            (void)erasure_item_values(item, column, append_value, &values);
        }
        const json_t *line = json_object_get(json_object_get(form, "lines"), dr_str_text(&values));
        if (line != NULL) {
            return line;
        }
    }
    return NULL;
}

void erasure_named_add_cause(json_t *named, const json_t *part, enum dr_reject_cause cause)
{
    const json_t *lines = json_object_get(part, "lines");
    for (size_t i = 0; i < json_array_size(lines); i++) {
        if (dr_lost_has_cause(json_array_get(lines, i), cause)) {
            erasure_named_add(named, json_array_get(lines, i));
        }
    }
}

/* ---- the values that may be a stranger's ---- */

/* A person does not belong to the items that lead to them. */
static bool is_orphan(struct erasure_item *item, const struct erasure_marks *m)
{
    for (size_t i = 0; i < json_array_size(m->nearby); i++) {
        const json_t *place = json_array_get(m->nearby, i);
        if (!dr_json_get_flag(place, "person") && erasure_item_fits(item, m, place)) {
            return true;
        }
    }
    return false;
}

struct gifts {
    struct erasure_item *item;
    const struct erasure_marks *marks;
    json_t *sets;
    json_t *values; /* the item's, by their identifiers */
    const char *name;
};

static bool take_gift(void *arg, const char *value, size_t bytes)
{
    const struct gifts *g = arg;
    g->item->has_failed |=
        !erasure_sets_add(g->sets, g->name, g->marks->stored.key, value, bytes, INT64_MAX) ||
        json_object_set_new(g->values, g->name, json_stringn_nocheck(value, bytes)) != 0;
    return false;
}

/* Adds the values by which other items were found from this one. Identities are the request's. */
static void add_gifts(struct erasure_item *item, const struct erasure_marks *m, bool spares_key,
                      json_t *sets)
{
    DR_AUTO(json) json_t *values = json_object();
    struct gifts g = {.item = item, .marks = m, .sets = sets, .values = values};
    const char *path = NULL;
    json_t *name = NULL;
    for (size_t i = 0; i < json_array_size(m->nearby); i++) {
        const json_t *place = json_array_get(m->nearby, i);
        const bool is_its_place =
            erasure_place_does(place, "delete") && erasure_place_has_table(place, item->row->table);
        json_object_foreach(is_its_place ? json_object_get(place, "gives") : NULL, path, name)
        {
            g.name = json_string_value(name);
            if (g.name != NULL && strchr(g.name, '.') != NULL &&
                !(spares_key && strcasecmp(path, dr_json_get_string(place, "key")) == 0)) {
                (void)erasure_item_values(item, path, take_gift, &g);
            }
        }
    }
    for (size_t i = 0; json_object_size(values) > 1 && i < json_array_size(m->places); i++) {
        DR_AUTO(str) struct dr_str names = {0};
        DR_AUTO(str) struct dr_str all = {0};
        if (erasure_join(json_array_get(m->places, i), values, &names, &all)) {
            g.name = dr_str_text(&names);
            (void)take_gift(&g, dr_str_text(&all), all.len);
        }
    }
}

/* A value that an item without such a conflict has too, like a tenant, is still the person's. */
static enum dr_code mark_rows(struct erasure_marks *m, struct dr_rows *rows, json_t *named,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *taken = json_object();
    const struct dr_archived_row *row = NULL;
    const char *name = NULL;
    json_t *set = NULL;
    DR_TRY(dr_rows_next(rows, &row, err));
    while (row != NULL) {
        struct erasure_item item = {.row = row};
        const json_t *line = erasure_named_find(named, &item);
        const bool is_own_loss = !is_orphan(&item, m);
        add_gifts(&item, m, is_own_loss && dr_lost_has_cause(line, DR_REJECT_UNIQUE_TAKEN),
                  line == NULL && is_own_loss ? m->shared : taken);
        DR_TRY(erasure_item_fini(&item, err));
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    if (!erasure_sets_merge(m->sets, taken)) {
        return dr_fail_text(err);
    }
    json_object_foreach(m->shared, name, set)
    {
        erasure_sets_remove(m->sets, name, set);
    }
    return DR_OK;
}

static enum dr_code mark_part(struct dr_queue *q, struct erasure_marks *m, const json_t *lost,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *named = json_object();
    struct dr_rows *rows = NULL;
    struct dr_op part;
    bool is_nearby = false;
    erasure_named_add_cause(named, lost, DR_REJECT_KEY_TAKEN);
    erasure_named_add_cause(named, lost, DR_REJECT_UNIQUE_TAKEN);
    if (json_object_size(named) + json_object_size(m->sets) == 0) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(q, dr_json_get_integer(lost, "op"), &part, err));
    DR_TRY(erasure_marks_aim_at(m, q, &part, &is_nearby, err));
    DR_TRY(dr_look_open_whole(q, &part, &rows, err));
    const enum dr_code rc = mark_rows(m, rows, named, err);
    dr_rows_close(rows);
    return rc;
}

/* ---- the items of a step ---- */

static enum dr_code list_orphans(const struct erasure_marks *m, struct dr_rows *rows,
                                 struct dr_choice *out, struct dr_err *err)
{
    const struct dr_archived_row *row = NULL;
    DR_TRY(dr_rows_next(rows, &row, err));
    while (row != NULL) {
        struct erasure_item item = {.row = row};
        if (row->position.part <= 1 && is_orphan(&item, m)) {
            dr_choice_add_item(out, row->position.step_id, row->position.frame, row->position.item);
        }
        DR_TRY(erasure_item_fini(&item, err));
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    return DR_OK;
}

enum dr_code erasure_find_orphans(const struct dr_step_env *env, const struct dr_op *part,
                                  const struct dr_archive_object *step, struct dr_err *err)
{
    DR_AUTO(marks) struct erasure_marks *m = NULL;
    const json_t *lost = env->undo->lost;
    struct dr_rows *rows = NULL;
    struct dr_erasure e;
    const char *name = NULL;
    json_t *sets = NULL;
    bool is_nearby = false;
    dr_choice_fini(&env->undo->orphans);
    enum dr_code rc = json_array_size(lost) == 0
                          ? DR_NOT_FOUND
                          : dr_queue_erasure(env->queue, part->parent_id, &e, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    DR_TRY(erasure_marks_add(env->queue, &e, false, &m, err));
    (void)json_object_clear(m->sets);
    json_object_foreach(m->others, name, sets)
    {
        (void)json_object_clear(sets);
    }
    for (size_t i = 0; i < json_array_size(lost); i++) {
        DR_TRY(mark_part(env->queue, m, json_array_get(lost, i), err));
    }
    if (json_object_size(m->sets) == 0) {
        return DR_OK;
    }
    DR_TRY(erasure_marks_aim_at(m, env->queue, part, &is_nearby, err));
    DR_TRY(dr_rows_open_for_undo(&env->archive, step, &rows, err));
    dr_rows_name_store(rows, part->store_url);
    rc = list_orphans(m, rows, &env->undo->orphans, err);
    dr_rows_close(rows);
    return rc;
}
