/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the items that the rollback of an erasure would give to a stranger: those that were found
 * by the key or a unique value of an item which has not come back, and which another has or may
 * get. The record's places say which item was found from which, in any store. No state; any thread.
 */
#include <string.h>
#include <strings.h>

#include "base/set.h"
#include "base/words.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/queue/step_env.h"
#include "engine/undo/lost.h"

/* ---- the items that lines name ---- */

static bool append_value(void *text, const char *value, size_t bytes)
{
    while (bytes > 0 && value[bytes - 1] == ' ') { /* a line has the padding of char(N) */
        bytes--;
    }
    dr_str_addf(text, "%.*s\n", (int)bytes, value);
    return true;
}

/* {TABLE AND COLUMNS: {"table", "key", "lines": {VALUES: line}}} */
void erasure_named_add(json_t *named, const json_t *line)
{
    DR_AUTO(str) struct dr_str form = {};
    DR_AUTO(str) struct dr_str values = {};
    json_t *key = json_object_get(line, "key");
    dr_str_add(&form, dr_json_get_string(line, "table"));
    DR_JSON_MEMBERS (column, value, key) {
        dr_str_addf(&form, "\n%s", column);
        if (dr_json_get_text(value, "$blob") != nullptr) {
            dr_str_addf(&values, "\\x%s\n", dr_json_get_text(value, "$blob"));
        }
        if (strcmp(column, "_rowid_") != 0) { /* which readers do not show */
            (void)erasure_json_value(value, append_value, &values);
        }
    }
    if (json_object_get(named, dr_str_text(&form)) == nullptr) {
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
    DR_AUTO(str) struct dr_str values = {};
    const char *name = nullptr, *column = nullptr;
    json_t *form = nullptr, *ignored = nullptr;
    json_object_foreach(named, name, form)
    {
        const struct erasure_place named_table = {.table = dr_json_get_text(form, "table")};
        if (!erasure_place_has_table(&named_table, item->row->table)) {
            continue;
        }
        dr_str_clear(&values);
        json_object_foreach(json_object_get(form, "key"), column, ignored)
        {
            (void)erasure_item_values(item, column, append_value, &values);
        }
        const json_t *line = json_object_get(json_object_get(form, "lines"), dr_str_text(&values));
        if (line != nullptr) {
            return line;
        }
    }
    return nullptr;
}

void erasure_named_add_lost(json_t *named, const json_t *part, const char *member, const char *text)
{
    DR_JSON_EACH (line, json_object_get(part, "lines")) {
        if (dr_json_has_text(line, member, text) &&
            json_object_size(json_object_get(line, "key")) > 0) {
            erasure_named_add(named, line);
        }
    }
}

/* ---- the values that may be a stranger's ---- */

/* The times in the sets. An item fits a value unless its own time is later. */
enum { KEY_IS_FREE = 1, MAY_BE_TAKEN = 2 };

static bool masks_no_link(const struct erasure_item *item, const struct erasure_place *place)
{
    DR_EACH_FIELD (f, place->match) {
        if (erasure_row_is_masked(item->row, f->path)) {
            return false;
        }
    }
    return erasure_row_is_masked(item->row, nullptr);
}

/* A person does not belong to the items that lead to them. A mask that has left the link alone is
 * undone if nobody has the key. */
static bool is_orphan(struct erasure_item *item, const struct tombstones *m)
{
    DR_EACH_PLACE (place, m->nearby) {
        item->at = KEY_IS_FREE;
        if (place->is_person || !erasure_item_fits(item, m, place)) {
            continue;
        }
        item->at = MAY_BE_TAKEN;
        if (erasure_item_fits(item, m, place) || !masks_no_link(item, place)) {
            return true;
        }
    }
    return false;
}

/* Whether the column is in the item's key; with `is_alone`, whether it is the whole key. `line` is
 * NULL for an orphan. */
static bool is_key(const struct erasure_place *place, const char *path, const json_t *line,
                   bool is_alone)
{
    json_t *key = json_object_get(line, "key");
    bool is_it = strcasecmp(path, dr_or_empty(place->key)) == 0;
    DR_JSON_MEMBERS (column, ignored, !is_alone || json_object_size(key) == 1 ? key : nullptr) {
        is_it |= strcasecmp(path, column) == 0;
    }
    return is_it;
}

/* The same for the other unique indexes. The record knows only those of SQL tables. */
static bool is_unique(const struct erasure_place *place, const char *path, const json_t *line,
                      bool is_alone)
{
    const struct erasure_field *unique = erasure_find(place->unique, path);
    if (place->unique == nullptr) {
        return dr_lost_has_cause(line, DR_REJECT_UNIQUE_TAKEN) && !place->is_person;
    }
    return unique != nullptr && (unique->flag || !is_alone);
}

static bool differs_at(const json_t *line, const char *path)
{
    const json_t *names = json_object_get(line, "differs");
    bool differs = names == nullptr;
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        const size_t bytes = name != nullptr ? strlen(name) : 0;
        differs |= name == nullptr ||
                   (strncasecmp(name, path, bytes) == 0 && strchr(".[", path[bytes]) != nullptr);
    }
    return differs;
}

bool erasure_is_only_changed(struct erasure_item *item, const struct tombstones *m,
                             const json_t *line)
{
    bool is_found_again = false;
    DR_EACH_PLACE (place, m->nearby) {
        bool finds =
            place->action == ERASURE_DELETE && erasure_place_has_table(place, item->row->table);
        DR_EACH_FIELD (f, finds ? place->match : nullptr) {
            if (differs_at(line, f->path)) {
                return false;
            }
            finds =
                finds && !is_key(place, f->path, line, false) && erasure_item_has(item, f->path);
        }
        is_found_again |= finds;
    }
    return is_found_again;
}

struct exported_value {
    struct erasure_item *item;
    const struct tombstones *tombstones;
    struct erasure_sets *sets;
    json_t *values; /* the item's, by their identifiers */
    const char *name;
    dr_wall_ms time;
};

static bool take_exported_value(void *arg, const char *value, size_t bytes)
{
    const struct exported_value *g = arg;
    DR_AUTO(free) char *folded = dr_malloc(bytes + 1);
    erasure_sets_add(g->sets, g->name, g->tombstones->stored.key, folded,
                     erasure_fold(value, bytes, folded), g->time);
    g->item->has_failed |=
        json_object_set_new(g->values, g->name, json_stringn_nocheck(value, bytes)) != 0;
    return false;
}

static bool gives_values(const struct erasure_place *place, const struct dr_archived_table *table)
{
    return place->action == ERASURE_DELETE && erasure_place_has_table(place, table) &&
           erasure_first(place->gives) != nullptr;
}

/* Adds the values by which other items were found from this one. Those that may be anybody's, such
 * as a tenant, count only in a combination with a part of a key or of a unique index. */
static void add_gifts(struct tombstones *m, struct erasure_item *item, const json_t *line)
{
    DR_AUTO(json) json_t *values = json_object();
    DR_AUTO(set) struct dr_set parts = {};
    const bool is_key_free = dr_lost_has_cause(line, DR_REJECT_UNIQUE_TAKEN);
    struct exported_value g = {.item = item, .tombstones = m, .values = values};
    DR_EACH_PLACE (place, m->nearby) {
        DR_EACH_FIELD (f, gives_values(place, item->row->table) ? place->gives : nullptr) {
            g.name = f->text;
            const bool is_single = is_unique(place, f->path, line, true);
            g.sets = is_single || is_key(place, f->path, line, true) ? &m->sets : &m->shared;
            g.time = is_key_free && !is_single ? KEY_IS_FREE : MAY_BE_TAKEN;
            (void)erasure_item_values(item, f->path, take_exported_value, &g);
            if (is_key(place, f->path, line, false) || is_unique(place, f->path, line, false)) {
                (void)dr_set_add_text(&parts, g.name);
            }
        }
    }
    g.time = MAY_BE_TAKEN;
    g.sets = &m->sets;
    DR_EACH_PLACE (place, m->places) {
        DR_AUTO(str) struct dr_str names = {};
        DR_AUTO(str) struct dr_str all = {};
        bool has_part = false;
        for (size_t k = 0; k < place->together.count; k++) {
            has_part |= dr_set_has_text(&parts, place->together.name[k]);
        }
        if (has_part && erasure_join(place, values, &names, &all)) {
            g.name = dr_str_text(&names);
            (void)take_exported_value(&g, dr_str_text(&all), all.len);
        }
    }
}

static enum dr_code mark_rows(struct tombstones *m, struct dr_rows *rows, json_t *named,
                              struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    DR_TRY(dr_rows_next(rows, &row, err));
    while (row != nullptr) {
        struct erasure_item item = {.row = row};
        const json_t *line = erasure_named_find(named, &item);
        if ((line != nullptr && !erasure_is_only_changed(&item, m, line)) ||
            is_orphan(&item, m)) { /* whose line has no key */
            add_gifts(m, &item, line);
        }
        DR_TRY(erasure_item_fini(&item, err));
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    return DR_OK;
}

static enum dr_code mark_part(struct dr_queue *q, struct tombstones *m, const json_t *lost,
                              enum dr_disposition disposition, struct dr_err *err)
{
    DR_AUTO(json) json_t *named = json_object();
    struct dr_rows *rows = nullptr;
    struct dr_op part;
    bool is_nearby = false, is_source = false;
    erasure_named_add_lost(named, lost, "fate", dr_disposition_name(disposition));
    if (json_object_size(named) == 0 && m->sets.first == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(q, dr_json_get_integer(lost, "op"), &part, err));
    DR_TRY(tombstones_select_for(m, q, &part, &is_nearby, err));
    DR_TRY(dr_archive_view_open_whole(q, &part, &rows, err));
    for (uint32_t t = 0; t < dr_rows_table_count(rows); t++) {
        DR_EACH_PLACE (place, m->nearby) {
            is_source |= gives_values(place, dr_rows_table_at(rows, t));
        }
    }
    const enum dr_code rc = is_source ? mark_rows(m, rows, named, err) : DR_OK;
    dr_rows_close(rows);
    return rc;
}

/* ---- the items of a step ---- */

static enum dr_code list_orphans(const struct tombstones *m, struct dr_rows *rows,
                                 struct dr_choice *out, struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    DR_TRY(dr_rows_next(rows, &row, err));
    while (row != nullptr) {
        struct erasure_item item = {.row = row};
        if (row->position.part <= 1 && is_orphan(&item, m)) {
            dr_choice_add_item(out, row->position.step_id, row->position.frame, row->position.item);
        }
        DR_TRY(erasure_item_fini(&item, err));
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    return DR_OK;
}

static enum dr_code find_by_disposition(const struct dr_step_env *env, const struct dr_op *part,
                                        const struct dr_archive_object *step, struct tombstones *m,
                                        enum dr_disposition disposition, struct dr_err *err)
{
    struct dr_rows *rows = nullptr;
    bool is_nearby = false;
    m->is_folded = true;
    tombstones_clear(m);
    for (size_t i = 0; i < json_array_size(env->undo->lost); i++) {
        DR_TRY(mark_part(env->queue, m, json_array_get(env->undo->lost, i), disposition, err));
    }
    if (m->sets.first == nullptr) {
        return DR_OK;
    }
    DR_TRY(tombstones_select_for(m, env->queue, part, &is_nearby, err));
    DR_TRY(dr_rows_open_for_undo(&env->archive, step, &rows, err));
    dr_rows_name_store(rows, part->store_url);
    const enum dr_code rc = list_orphans(m, rows, &env->undo->orphans[disposition], err);
    dr_rows_close(rows);
    return rc;
}

enum dr_code erasure_find_orphans(const struct dr_step_env *env, const struct dr_op *part,
                                  const struct dr_archive_object *step, struct dr_err *err)
{
    DR_AUTO(tombstones) struct tombstones *m = nullptr;
    struct dr_erasure e;
    if (json_array_size(env->undo->lost) == 0) {
        return DR_OK;
    }
    const enum dr_code rc = dr_queue_erasure(env->queue, part->parent_id, &e, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    DR_TRY(tombstones_add(env->queue, &e, false, &m, err));
    DR_TRY(find_by_disposition(env, part, step, m, DR_DISPOSITION_CONFLICT, err));
    return find_by_disposition(env, part, step, m, DR_DISPOSITION_MISFIT, err);
}
