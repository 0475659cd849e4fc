/* SPDX-License-Identifier: Apache-2.0 */
/* The independent search in drover's own copies: older archives, and the cold tiers whose files are
 * written from them.
 *
 * Each row passes the sieve that will rewrite it when the erasure becomes final. What is left of it
 * must not have an address of the people. Where the map compares nothing, it must not have their
 * ids either, in a column that is named like them. verify.c describes the command. A worker's
 * thread. */
#include <inttypes.h>
#include <string.h>

#include "archive/keys/keys.h"
#include "archive/rows/cell.h"
#include "base/unicode.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/sieve.h"
#include "engine/privacy/erasure/trace.h"
#include "engine/privacy/subject/guess.h"
#include "engine/queue/tier.h"
#include "jobs/subject_erase/check/check.h"
#include "sql/table/outline.h"

/* What a column is searched for. */
struct column_search {
    bool has_addresses;
    const char *kind; /* a value of which the whole column may be; or NULL */
};

struct searcher {
    struct dr_queue *queue;
    int64_t op_id;            /* of the erasure */
    struct tombstones *marks; /* its own, and those of earlier erasures of the same people */
    const json_t *command;
    json_t *result;
    json_t *values; /* {KIND: {FOLDED VALUE: true}} */
    json_t *found;  /* the rows for "still_found", by what they are about */
    /* Of the archive that is being read. */
    const struct dr_op *op;
    bool has_tier;
    struct dr_rows_sieve sieve;
    struct dr_str folded;
};

/* ---- columns ---- */

static bool is_compared(const struct searcher *s, const struct dr_archived_table *table,
                        const char *column)
{
    for (const struct tombstones *m = s->marks; m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            if (erasure_place_has_table(place, table) &&
                erasure_find(place->match, column) != nullptr) {
                return true;
            }
        }
    }
    return false;
}

static bool is_listed(const struct searcher *s, const char *list, const struct dr_sql_shape *shape,
                      const char *column)
{
    return subject_is_excused(json_object_get(s->command, list), dr_or_empty(shape->schema),
                              shape->table, column);
}

static const char *kind_by_name(const struct searcher *s, const struct dr_sql_shape *shape,
                                const char *column)
{
    DR_AUTO(free)
    char *link = dr_asprintf("%s.%s.%s", dr_or_empty(shape->schema), shape->table, column);
    const char *linked = dr_json_get_text(json_object_get(s->command, "undecided"), link);
    if (linked != nullptr) {
        return linked;
    }
    DR_JSON_MEMBERS (name, kind, json_object_get(s->command, "kinds")) {
        const char *of = dr_json_get_text(kind, "of");
        const bool is_named =
            of != nullptr ? dr_guess_is_id_of(column, of)
                          : !dr_json_get_flag(kind, "is_id") && dr_outline_has_word(column, name);
        if (is_named) {
            return name;
        }
    }
    return nullptr;
}

static struct column_search choose_search(const struct searcher *s,
                                          const struct dr_archived_table *table, uint32_t at)
{
    const struct dr_sql_shape *shape = &table->shape;
    const struct dr_sql_column *c = &shape->column[at];
    const char *name = c->after != nullptr ? c->after : c->name;
    if (is_listed(s, "of_others", shape, name)) {
        return (struct column_search){};
    }
    const bool is_decided = table->kind != DR_ARCHIVED_SQL_ROW || is_compared(s, table, name) ||
                            is_listed(s, "unrelated", shape, name) ||
                            is_listed(s, "not_personal", shape, name);
    return (struct column_search){.has_addresses = true,
                                  .kind = is_decided ? nullptr : kind_by_name(s, shape, name)};
}

/* ---- rows ---- */

static void count_item(struct searcher *s, const struct dr_archived_row *row, const char *column,
                       const char *kind, bool is_kept)
{
    const struct dr_sql_shape *shape = &row->table->shape;
    DR_AUTO(free)
    char *table =
        dr_asprintf("%s in %s", shape->table, s->has_tier ? "the cold tier" : "older archives");
    DR_AUTO(free) char *key = dr_asprintf("%s\n%s\n%s\n%d", table, column, kind, is_kept);
    if (json_object_get(s->found, key) == nullptr) {
        (void)json_object_set_new(s->found, key,
                                  json_pack("{s:O, s:s, s:s, s:s, s:i, s:b}", "store",
                                            json_object_get(s->command, "name"), "table", table,
                                            "column", column, "holds", kind, "items", 0, "kept",
                                            is_kept));
    }
    dr_json_increase(json_object_get(s->found, key), "items", 1);
}

static bool is_kept(const struct searcher *s, const struct dr_archived_row *row)
{
    struct erasure_item item = erasure_item_of(row, s->op->created_at);
    const bool is_own = erasure_item_action(&item, s->marks) != ERASURE_NO_ACTION;
    return erasure_item_fini(&item, nullptr) == DR_OK && is_own;
}

/* The kind of value that the cell holds, or NULL. Overwrites s->folded. */
static const char *search_cell(struct searcher *s, struct column_search search, struct dr_cell cell)
{
    const bool may_have_address =
        search.has_addresses && memchr(cell.data, '@', cell.len) != nullptr;
    if (cell.kind == DR_CELL_NULL || (!may_have_address && search.kind == nullptr)) {
        return nullptr;
    }
    dr_unicode_fold(cell.data, cell.len, &s->folded);
    const char *text = dr_str_text(&s->folded);
    if (may_have_address &&
        subject_has_address(json_object_get(s->values, SUBJECT_ADDRESSES), text)) {
        return SUBJECT_ADDRESSES;
    }
    const bool is_value = search.kind != nullptr &&
                          json_object_get(json_object_get(s->values, search.kind), text) != nullptr;
    return is_value ? search.kind : nullptr;
}

static enum dr_code search_row(struct searcher *s, const struct dr_archived_row *row,
                               const struct column_search *search, struct dr_cells *cells,
                               struct dr_err *err)
{
    const struct dr_sql_shape *shape = &row->table->shape;
    bool is_erased = false;
    DR_TRY(s->sieve.rejects(s->sieve.arg, row, &is_erased, err));
    if (is_erased) {
        return DR_OK;
    }
    const struct dr_sieve_finding finding = dr_erasure_sieve_finding(&s->sieve);
    if (finding.is_undecided) {
        count_item(s, row, "*", "shared items without a decision", false);
    }
    for (uint32_t i = 0; i < shape->column_count; i++) {
        const bool is_text = row->value[i].type == DR_V_TEXT || row->value[i].type == DR_V_BLOB;
        if (!is_text && search[i].kind == nullptr) {
            continue;
        }
        const char *kind = search_cell(s, search[i], dr_cells_get(cells, i, &row->value[i]));
        if (kind != nullptr) {
            const bool is_own = finding.changed_count > 0 || is_kept(s, row);
            count_item(s, row, shape->column[i].name, kind, is_own);
        }
    }
    return DR_OK;
}

static enum dr_code search_table(struct searcher *s, struct dr_rows *rows,
                                 const struct dr_archived_table *table, struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    struct dr_cells cells;
    DR_AUTO(free)
    struct column_search *search = dr_calloc(table->shape.column_count + 1, sizeof *search);
    for (uint32_t i = 0; i < table->shape.column_count; i++) {
        search[i] = choose_search(s, table, i);
    }
    DR_TRY(dr_rows_select(rows, &(struct dr_rows_query){.table = table}, err));
    dr_cells_init(&cells, table);
    enum dr_code rc = dr_rows_next(rows, &row, err);
    while (rc == DR_OK && row != nullptr) {
        rc = search_row(s, row, search, &cells, err);
        if (rc == DR_OK) {
            rc = dr_rows_next(rows, &row, err);
        }
    }
    dr_cells_fini(&cells);
    return rc;
}

/* ---- archives ---- */

/* As in the live store, a schema without a place of the map is somebody else's. */
static bool is_in_scope(const struct searcher *s, const struct dr_archived_table *table)
{
    const json_t *schemas = json_object_get(s->command, "databases");
    return table->kind != DR_ARCHIVED_SQL_ROW || table->shape.schema == nullptr ||
           json_object_get(schemas, table->shape.schema) != nullptr ||
           s->sieve.concerns(s->sieve.arg, table);
}

static enum dr_code search_archive(struct searcher *s, struct dr_err *err)
{
    struct dr_rows *rows = nullptr;
    enum dr_code rc = dr_archive_view_open_whole(s->queue, s->op, &rows, err);
    for (uint32_t i = 0; rc == DR_OK && i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *table = dr_rows_table_at(rows, i);
        rc = is_in_scope(s, table) ? search_table(s, rows, table, err) : DR_OK;
    }
    const struct dr_rows_gaps gaps = rc == DR_OK ? dr_rows_gaps(rows) : (struct dr_rows_gaps){};
    dr_rows_close(rows);
    return gaps.damaged_frames + gaps.damaged_items > 0 ? dr_fail(err, DR_CORRUPT, "it is damaged")
                                                        : rc;
}

/* A record has its stores' URLs without their passwords. */
static bool is_of_store(const struct searcher *s)
{
    const char *url = dr_json_get_string(s->command, "store");
    for (const struct tombstones *m = s->marks; m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            if (dr_url_is_same_location(place->store, url)) {
                return true;
            }
        }
    }
    return false;
}

/* The archives of other erasures go when those become final. */
static bool is_searched(const struct dr_op *op)
{
    return erasure_may_have_items(op) && !dr_uid_is_private(op->uid);
}

static enum dr_code search_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct searcher *s = arg;
    DR_AUTO(tier_op) struct dr_tier_op tier = {};
    struct dr_err why = {};
    if (!is_searched(op)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_tier_op(s->queue, op->id, &tier, err));
    s->op = op;
    s->has_tier = tier.id != 0;
    const struct dr_sieve_scope scope = {.marks = s->marks, .masks_rows = s->has_tier};
    enum dr_code rc = dr_erasure_open_sieve(s->queue, op, scope, &s->sieve, &why);
    if (rc == DR_OK && s->sieve.rejects != nullptr && is_of_store(s)) {
        rc = search_archive(s, &why);
    }
    dr_rows_sieve_fini(&s->sieve);
    if (rc == DR_OK) {
        return DR_OK;
    }
    return dr_json_add(json_object_get(s->result, "not_searched"),
                       json_pack("{s:O, s:o, s:o}", "store", json_object_get(s->command, "name"),
                                 "table", json_sprintf("the archive of operation %" PRId64, op->id),
                                 "reason", dr_show_text_json(why.msg)),
                       err);
}

static json_t *fold_values(const json_t *command, struct dr_str *folded)
{
    json_t *all = json_object();
    DR_JSON_MEMBERS (name, kind, json_object_get(command, "kinds")) {
        json_t *set = subject_member(all, name, json_object);
        DR_JSON_EACH (value, json_object_get(kind, "values")) {
            dr_unicode_fold(json_string_value(value), json_string_length(value), folded);
            (void)json_object_set_new(set, dr_str_text(folded), json_true());
        }
    }
    return all;
}

static bool knows_people(const struct searcher *s, const struct tombstones *m)
{
    DR_JSON_MEMBERS (name, kind, json_object_get(s->command, "kinds")) {
        DR_JSON_EACH (value, json_object_get(kind, "values")) {
            char hash[DR_KEYED_HASH_BYTES];
            (void)erasure_hash(m->stored.key, json_string_value(value), json_string_length(value),
                               hash);
            if (erasure_sets_have(&m->sets, name, hash)) {
                return true;
            }
        }
    }
    return false;
}

/* A repeated request does not record its people again. */
static enum dr_code add_marks(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct searcher *s = arg;
    DR_AUTO(tombstones) struct tombstones *m = nullptr;
    if (!erasure_is_in_force(e)) {
        return DR_OK;
    }
    DR_TRY(tombstones_add(s->queue, e, false, &m, err));
    if (e->op_id == s->op_id || knows_people(s, m)) {
        m->next = s->marks;
        s->marks = m;
        m = nullptr;
    }
    return DR_OK;
}

static enum dr_code search_all(struct searcher *s, struct dr_err *err)
{
    dr_wall_ms oldest = 0;
    DR_TRY(dr_erasure_oldest_archive(s->queue, &oldest, err));
    DR_TRY(dr_queue_each_erasure(s->queue, oldest, add_marks, s, err));
    if (s->marks == nullptr) {
        return DR_OK;
    }
    DR_TRY(erasure_trace_in_memory(s->queue, s->marks, err));
    return dr_each_op_of(s->queue, DR_OPS_KEPT, search_op, s, err);
}

static enum dr_code note_older(void *has_any, const struct dr_op *op, struct dr_err *err)
{
    *(bool *)has_any |= is_searched(op);
    return DR_OK;
}

enum dr_code subject_verify_archives(struct dr_queue *q, int64_t op_id, const json_t *command,
                                     json_t *result, struct dr_err *err)
{
    bool has_any = false;
    DR_TRY(dr_each_op_of(q, DR_OPS_KEPT, note_older, &has_any, err));
    if (!has_any) {
        return DR_OK;
    }
    struct searcher s = {
        .queue = q, .op_id = op_id, .command = command, .result = result, .found = json_object()};
    s.values = fold_values(command, &s.folded);
    const enum dr_code rc = search_all(&s, err);
    tombstones_destroy(s.marks);
    DR_JSON_MEMBERS (key, row, s.found) {
        (void)json_array_append(json_object_get(result, "still_found"), row);
    }
    json_decref(s.values);
    json_decref(s.found);
    dr_str_fini(&s.folded);
    return rc;
}
