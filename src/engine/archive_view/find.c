/* SPDX-License-Identifier: Apache-2.0 */
/* Searches many archives for the rows with a key, a filter or a value. Any thread. */
#include "engine/archive_view/view.h"

#include <string.h>

#include "base/json_build.h"
#include "engine/archive_registry/inventory.h"
#include "engine/archive_view/returns.h"
#include "engine/history/history.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/history.h"

struct search {
    struct dr_queue *queue;
    const struct dr_archive_view *look;
    json_t *filter, *restores;
    json_t *found, *gaps;
    uint64_t limit, searched, with_archive, without_archive, pruned_items, bytes;
    bool has_more;
    struct dr_err misfit; /* why a table could not be asked */
};

/* One archive. */
struct visit {
    struct dr_rows *rows;
    json_t *about;
    json_t *hits; /* for dr_returns_add, or NULL */
    bool is_searched;
    struct dr_err misfit;
};

static void add_gap(struct search *s, const json_t *about, const char *code, const char *message)
{
    dr_json_push(&s->gaps,
                 json_pack("{s:O, s:s, s:o}", "operation", json_object_get(about, "operation"),
                           "code", code, "message", dr_show_text_json(message)));
}

static void add_hit(struct search *s, const struct visit *v, const struct dr_archived_row *row)
{
    char key[DR_RETURNS_KEY_BYTES];
    json_t *hit = json_copy(v->about);
    if (json_object_update_new(hit, dr_archive_view_row_json(row, s->look->wants_cells)) != 0) {
        json_decref(hit);
        hit = nullptr;
    }
    if (s->look->wants_cells) {
        DR_AUTO(json) json_t *table = dr_archive_view_table_json(row->table, 0);
        dr_json_put(&hit, "columns", json_incref(json_object_get(table, "columns")));
    }
    (void)json_object_set(v->hits, dr_returns_key(row, key), hit);
    dr_json_push(&s->found, hit);
    s->bytes += dr_archive_view_row_bytes(row, s->look->wants_cells);
}

static bool has_columns(const struct dr_sql_shape *shape, const json_t *filter)
{
    size_t count = 0;
    for (uint32_t i = 0; i < shape->column_count; i++) {
        count += json_object_get(filter, shape->column[i].name) != nullptr;
    }
    return count > 0 && count == json_object_size(filter);
}

static bool is_part_of(const struct dr_archived_position *row,
                       const struct dr_archived_position *item)
{
    return row->part > 1 && row->step_id == item->step_id && row->frame == item->frame &&
           row->item == item->item;
}

static enum dr_code search_table(struct search *s, struct visit *v,
                                 const struct dr_archived_table *table, struct dr_err *err)
{
    const struct dr_rows_query query = {.table = table,
                                        .filter = s->filter,
                                        .key = s->look->key,
                                        .key_count = s->look->key_count,
                                        .value = s->look->value};
    const struct dr_archived_row *row = nullptr;
    enum dr_code rc = dr_rows_select(v->rows, &query, err);
    if (rc == DR_INPUT) { /* another archive may know the table with other columns */
        v->misfit = v->misfit.code == DR_OK ? *err : v->misfit;
        if (s->misfit.code == DR_OK || has_columns(&table->shape, s->filter)) {
            s->misfit = *err; /* such a table is the one that was meant */
        }
        dr_err_clear(err);
        return DR_OK;
    }
    v->is_searched = true;
    struct dr_archived_position last_hit = {};
    while (rc == DR_OK && !s->has_more) {
        DR_TRY(dr_rows_next(v->rows, &row, err));
        if (row == nullptr) {
            break;
        }
        if (is_part_of(&row->position, &last_hit)) { /* a big key is one match */
            continue;
        }
        last_hit = row->position;
        s->has_more = json_array_size(s->found) >= s->limit || s->bytes >= DR_LOOK_PAGE_BYTES;
        if (!s->has_more) {
            add_hit(s, v, row);
        }
    }
    return rc;
}

static bool is_named(const struct dr_rows *rows, const struct dr_archived_table *table,
                     const char *name)
{
    const struct dr_archived_table *named = nullptr;
    struct dr_err ignored = {};
    if (name == nullptr || strcmp(table->shape.table, name) == 0) { /* in any schema */
        return true;
    }
    return dr_rows_find_table(rows, name, &named, &ignored) == DR_OK && named == table;
}

/* Damage can hide a whole table, so it counts in every archive. */
static void add_gaps(struct search *s, const struct visit *v)
{
    DR_AUTO(json) json_t *gaps = dr_archive_view_gaps(v->rows);
    if (gaps == nullptr) {
        dr_json_push(&s->gaps, nullptr);
    }
    DR_JSON_EACH (gap, gaps) {
        const char *code = dr_json_get_text(gap, "code");
        if (v->is_searched || strcmp(code, DR_LOOK_DAMAGED) == 0) {
            add_gap(s, v->about, code, dr_json_get_text(gap, "message"));
        }
    }
    if (!v->is_searched && v->misfit.code != DR_OK && s->look->table != nullptr) {
        add_gap(s, v->about, "not_searched", v->misfit.msg);
    }
}

/* `rc` is the result of opening the archive. Closes the visit. */
static enum dr_code search_archive(struct search *s, struct visit *v,
                                   const struct dr_repository *repository, enum dr_code rc,
                                   struct dr_err *err)
{
    rc = v->about == nullptr ? dr_fail_text(err) : rc;
    if (rc == DR_OK) {
        dr_rows_stop_when(v->rows, s->look->ask_stop);
    }
    for (uint32_t i = 0; rc == DR_OK && i < dr_rows_table_count(v->rows); i++) {
        const struct dr_archived_table *table = dr_rows_table_at(v->rows, i);
        if (is_named(v->rows, table, s->look->table)) {
            rc = search_table(s, v, table, err);
        }
    }
    if (rc == DR_OK) {
        add_gaps(s, v);
    } else if (rc == DR_REFUSED) {
        add_gap(s, v->about, DR_LOOK_LOCKED, err->msg);
        dr_err_clear(err);
        rc = DR_OK;
    } else if (rc != DR_STOPPED && (rc == DR_INPUT || dr_inventory_is_damage(repository, rc))) {
        /* It does not hold up the other archives. */
        add_gap(s, v->about, DR_LOOK_DAMAGED, err->msg);
        dr_err_clear(err);
        rc = DR_OK;
    }
    s->searched += v->is_searched;
    dr_rows_close(v->rows);
    json_decref(v->about);
    return rc;
}

/* The first line of the audit log names the person or policy that stored the operation, but
 * after an import it names the importer. */
static enum dr_code add_author(struct dr_queue *q, const struct dr_op *op, json_t *hits,
                               struct dr_err *err)
{
    struct dr_audit first;
    uint32_t count = 0;
    DR_TRY(
        dr_queue_audits(q, op->parent_id != 0 ? op->parent_id : op->id, 0, &first, 1, &count, err));
    DR_JSON_MEMBERS (key, hit, hits) {
        (void)json_object_set_new(
            hit, "started_by",
            dr_show_text_json(count > 0 && op->origin.op_id == 0 ? first.by : nullptr));
    }
    return DR_OK;
}

static enum dr_code search_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct search *s = arg;
    if (op->is_archive_expired) { /* a moment ago */
        return DR_OK;
    }
    s->with_archive++;
    if (s->has_more || op->has_children) { /* its parts have the archives */
        return DR_OK;
    }
    DR_AUTO(json) json_t *hits = json_object();
    struct visit v = {.about = dr_archive_view_about(s->queue, op), .hits = hits};
    const enum dr_code rc = dr_archive_view_open(s->queue, op, &v.rows, err);
    const struct dr_archive_location location = dr_registry_location(s->queue, op);
    DR_TRY(search_archive(s, &v, &location.repository, rc, err));
    if (json_object_size(hits) == 0) {
        return DR_OK;
    }
    DR_TRY(add_author(s->queue, op, hits, err));
    return dr_returns_add(s->queue, op, s->restores, hits, err);
}

static enum dr_code begin_search(const struct dr_archive_view *look, struct search *s,
                                 struct dr_err *err)
{
    *s = (struct search){.look = look,
                         .found = json_array(),
                         .gaps = json_array(),
                         .limit = dr_archive_view_limit(look)};
    if (look->key_count == 0 && look->filter == nullptr && look->value == nullptr) {
        return dr_fail(err, DR_INPUT, "a search needs a key, a filter or a value");
    }
    return look->filter == nullptr
               ? DR_OK
               : dr_json_parse("filter", look->filter, strlen(look->filter), &s->filter, err);
}

static bool has_unread(const json_t *gaps)
{
    for (size_t i = 0; i < json_array_size(gaps); i++) {
        const char *code = dr_json_get_text(json_array_get(gaps, i), "code");
        if (strcmp(code, DR_LOOK_DAMAGED) == 0 || strcmp(code, DR_LOOK_LOCKED) == 0) {
            return true;
        }
    }
    return false;
}

/* A mistyped table or key must not look like a row that was never deleted. */
static enum dr_code check_searched(const struct search *s, struct dr_err *err)
{
    if (s->searched > 0 || has_unread(s->gaps)) {
        return DR_OK;
    }
    if (s->misfit.code != DR_OK) {
        *err = s->misfit;
        return err->code;
    }
    if (s->look->table == nullptr) {
        return DR_OK;
    }
    return dr_fail(err, DR_NOT_FOUND,
                   "no archive has the table \"%.200s\"; drover archive show OP lists the tables "
                   "of an archive",
                   s->look->table);
}

static void dr_auto_search(struct search *s)
{
    json_decref(s->filter);
    json_decref(s->restores);
    json_decref(s->found);
    json_decref(s->gaps);
}

static enum dr_code end_search(struct search *s, json_t **out, struct dr_err *err)
{
    const enum dr_code rc = check_searched(s, err);
    if (rc != DR_OK && s->without_archive + s->pruned_items > 0) {
        dr_wrap(err, "leaving out operations whose archive has expired or was never written");
    }
    DR_TRY(rc);
    *out = json_pack("{s:O, s:b, s:I, s:I, s:I, s:O}", "found", s->found, "more", s->has_more,
                     "searched", (json_int_t)s->searched, "without_archive",
                     (json_int_t)s->without_archive, "pruned_items", (json_int_t)s->pruned_items,
                     "gaps", s->gaps);
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

/* Takes their number from the sums, because they are most of a long history. */
static enum dr_code count_without_archive(struct search *s, struct dr_err *err)
{
    struct dr_history_figures figures;
    uint64_t all = 0;
    DR_TRY(dr_history_figures(s->queue, &figures, err));
    for (int status = 0; status < DR_O_COUNT; status++) {
        all += figures.ops[status];
    }
    if (all > s->with_archive) {
        s->without_archive = all - s->with_archive;
    }
    return DR_OK;
}

enum dr_code dr_archive_view_find(struct dr_queue *q, const struct dr_archive_view *look,
                                  json_t **out, struct dr_err *err)
{
    DR_AUTO(search) struct search s = {};
    *out = nullptr;
    DR_TRY(begin_search(look, &s, err));
    s.queue = q;
    DR_TRY(dr_queue_restores(q, nullptr, &s.restores, err));
    DR_TRY(dr_each_op_of(q, DR_OPS_KEPT, search_op, &s, err));
    DR_TRY(count_without_archive(&s, err));
    const struct dr_op_filter place = {.table = look->table};
    DR_TRY(dr_history_pruned_items(q, &place, &s.pruned_items, err));
    return end_search(&s, out, err);
}

enum dr_code dr_archive_view_find_bare(struct dr_queue *q, const struct dr_bare_archives *list,
                                       const struct dr_archive_view *look, json_t **out,
                                       struct dr_err *err)
{
    DR_AUTO(search) struct search s = {};
    *out = nullptr;
    DR_TRY(begin_search(look, &s, err));
    for (size_t i = list->count; !s.has_more && i-- > 0;) {
        struct visit v = {.about = dr_archive_view_about_bare(&list->at[i])};
        const enum dr_code rc = dr_archive_view_open_bare(q, &list->at[i], &v.rows, err);
        DR_TRY(search_archive(&s, &v, &list->at[i].repository, rc, err));
    }
    return end_search(&s, out, err);
}
