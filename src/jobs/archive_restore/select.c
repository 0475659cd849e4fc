/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a job's selection into positions in the source's archive. The plan and the run both do
 * this, so only the job is stored. Any thread; blocks. */
#include "jobs/archive_restore/restore_private.h"

#include <inttypes.h>
#include <string.h>

#include "base/array.h"
#include "base/set.h"
#include "data/document.h"
#include "engine/archive_registry/inventory.h"
#include "engine/encryption/encryption.h"
#include "engine/job/sample.h"
#include "engine/privacy/erasure/erasure.h"
#include "engine/privacy/erasure/sieve.h"
#include "sql/rows/update.h"

constexpr size_t BLOCK_BYTES = 16 * 1024;

bool restore_is_named(const struct dr_archived_table *t, const char *collection)
{
    const size_t bytes = strlen(t->shape.schema);
    return strcmp(collection, t->shape.table) == 0 || t->kind == DR_ARCHIVED_KEY ||
           (strncmp(collection, t->shape.schema, bytes) == 0 && collection[bytes] == '.' &&
            strcmp(collection + bytes + 1, t->shape.table) == 0);
}

enum dr_code restore_check_archive(const struct dr_op *op, struct dr_err *err)
{
    if (op->source_op != 0) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64
                       " is a restore; its archive is that of operation %" PRId64,
                       op->id, op->source_op);
    }
    if (op->is_atomic || op->is_irreversible) {
        return dr_fail(err, DR_REFUSED, "operation %" PRId64 " kept no archive", op->id);
    }
    return op->is_archive_expired
               ? dr_fail(err, DR_REFUSED, "the archive of operation %" PRId64 " has expired",
                         op->id)
               : DR_OK;
}

/* A queue from a backup lacks steps and counts, which only a rollback makes up for. */
static enum dr_code open_rows(struct dr_queue *q, const struct dr_op *source, struct dr_rows **out,
                              struct dr_err *err)
{
    DR_AUTO(inventory) struct dr_inventory v = {};
    DR_TRY(dr_inventory_take(q, source, &v, err));
    if (v.is_queue_behind) {
        return dr_fail(err, DR_CONFLICT,
                       "operation %" PRId64
                       " has run further than the state records; roll it back, or "
                       "import its archive into another data folder and restore from there",
                       source->id);
    }
    return dr_rows_open(&v.location, &v.expected, out, err);
}

enum dr_code restore_open(struct dr_queue *q, const struct dr_request *r,
                          struct restore_selection *s, struct dr_err *err)
{
    const struct restore_job *job = r->details;
    *s = (struct restore_selection){.arena = dr_arena_create(BLOCK_BYTES),
                                    .choice.counts = json_object()};
    DR_TRY(dr_queue_op(q, r->source_op, &s->source, err));
    DR_TRY(restore_check_archive(&s->source, err));
    DR_TRY(dr_erasure_check_none_lost(q, err));
    DR_TRY(open_rows(q, &s->source, &s->rows, err));
    return job->table != nullptr ? dr_rows_find_table(s->rows, job->table, &s->table, err) : DR_OK;
}

void restore_selection_fini(struct restore_selection *s)
{
    dr_choice_fini(&s->choice);
    dr_rows_close(s->rows);
    dr_arena_destroy(s->arena);
    *s = (struct restore_selection){};
}

static enum dr_code start_query(const struct dr_request *r, struct restore_selection *s,
                                struct dr_err *err)
{
    const struct restore_job *job = r->details;
    const struct dr_rows_query query = {.table = s->table,
                                        .filter = json_object_get(r->json, "filter"),
                                        .key = job->key,
                                        .key_count = job->key_count};
    return dr_rows_select(s->rows, &query, err);
}

enum dr_code restore_release_people(struct dr_queue *q, int64_t op_id, const struct dr_request *r,
                                    struct restore_selection *s, struct dr_err *err)
{
    DR_TRY(start_query(r, s, err));
    return dr_erasure_release(q, &s->source, op_id, s->rows, err);
}

bool restore_has_condition(const struct dr_request *r)
{
    const struct restore_job *job = r->details;
    return job->key_count > 0 || json_object_get(r->json, "filter") != nullptr;
}

/* ---- steps ---- */

static enum dr_code add_step(struct restore_selection *s, const struct dr_lease *l,
                             struct dr_err *err)
{
    const struct dr_runner *runner = dr_runner_find(l->store_url, l->query);
    if (runner != nullptr && !runner->obeys_choice) {
        return dr_fail(err, DR_UNSUPPORTED, "operation %" PRId64 " can only be rolled back",
                       l->op_id);
    }
    DR_AUTO(json) json_t *query = json_loads(l->query, 0, nullptr);
    const char *name = dr_json_get_text(json_object_get(query, "range"), "collection");
    const struct restore_step step = {.node = dr_arena_strdup(s->arena, l->node),
                                      .collection =
                                          dr_arena_strdup(s->arena, name == nullptr ? "" : name),
                                      .items = l->checkpoint.done};
    const size_t at = s->choice.step_count;
    DR_ARRAY_GROW_IN(s->arena, s->step, at, s->step_room);
    dr_choice_add_step(&s->choice, l->step_id);
    s->step[at] = step;
    s->has_children = s->has_children || runner != nullptr;
    return DR_OK;
}

static enum dr_code list_steps(struct dr_queue *q, struct restore_selection *s, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    int64_t after = 0;
    do {
        struct dr_lease lease;
        rc = dr_encryption_peek_undo(q, &s->source, after, &lease, err);
        after = lease.step_id;
        if (rc == DR_OK && after != 0 && lease.rollback_query != nullptr) {
            rc = add_step(s, &lease, err);
        }
        dr_lease_fini(&lease);
    } while (rc == DR_OK && after != 0);
    return rc;
}

static bool is_step_wanted(const struct restore_selection *s, const struct restore_step *step)
{
    const struct dr_choice *c = &s->choice;
    if (s->has_children) {
        return true;
    }
    if (c->is_partial && (step->items > 0 || !c->reports_damage)) {
        return step->items > 0;
    }
    const bool is_lost = step->collection[0] == '\0'; /* with all that described it */
    return s->table == nullptr || is_lost || dr_rows_table_count(s->rows) == 1 ||
           restore_is_named(s->table, step->collection);
}

static enum dr_code keep_wanted_steps(struct restore_selection *s, struct dr_err *err)
{
    struct dr_choice *c = &s->choice;
    size_t kept = 0;
    for (size_t i = 0; i < c->step_count; i++) {
        const struct restore_step step = s->step[i];
        if (!is_step_wanted(s, &step)) {
            continue;
        }
        c->step[kept] = c->step[i];
        s->step[kept++] = step;
        const uint64_t items = dr_json_get_count(c->counts, step.collection) + step.items;
        if (!s->has_children && !s->has_groups) {
            DR_TRY(dr_json_set(c->counts, step.collection, json_integer((json_int_t)items), err));
        }
    }
    c->step_count = kept;
    return DR_OK;
}

/* ---- items ---- */

/* Counts the row and notes its key in `owners`. An attached row is chosen if its owner is there. */
static enum dr_code join_group(struct restore_selection *s, const struct dr_archived_row *row,
                               struct dr_set *owners, bool *is_chosen_out, struct dr_err *err)
{
    const struct dr_document_ops *ops = dr_document_ops(nullptr); /* it has read the row */
    DR_AUTO(str) struct dr_str text = {};
    if (row->table == s->attached) {
        *is_chosen_out = ops->add_owner_key(row->item->value, row->item->value_len, &text) &&
                         dr_set_has(owners, text.data, text.len);
    } else if (s->attached != nullptr &&
               ops->add_key(row->item->value, row->item->value_len, &text)) {
        (void)dr_set_add(owners, text.data, text.len);
    }
    dr_str_clear(&text);
    dr_str_addf(&text, "%s.%s", row->table->shape.schema, row->table->shape.table);
    const uint64_t items = dr_json_get_count(s->choice.counts, text.data) + *is_chosen_out;
    return dr_json_set(s->choice.counts, text.data, json_integer((json_int_t)items), err);
}

/* The rows come in the order of the steps. A big Redis key has several, but is one item. */
static enum dr_code choose_items(struct restore_selection *s, struct dr_set *owners,
                                 struct dr_err *err)
{
    struct dr_choice *c = &s->choice;
    const struct dr_archived_row *row = nullptr;
    size_t at = 0;
    for (;;) {
        DR_TRY(dr_rows_next(s->rows, &row, err));
        if (row == nullptr) {
            return DR_OK;
        }
        const struct dr_archived_position *p = &row->position;
        bool is_chosen = true;
        DR_TRY(s->has_groups ? join_group(s, row, owners, &is_chosen, err) : DR_OK);
        if (!is_chosen) {
            continue;
        }
        while (at < c->step_count && c->step[at] < p->step_id) {
            at++;
        }
        if (at == c->step_count || c->step[at] != p->step_id) {
            return dr_fail(err, DR_CONFLICT,
                           "the state does not record all that operation %" PRId64 " has deleted, "
                           "so it can only be rolled back",
                           s->source.id);
        }
        s->step[at].items += !dr_choice_has_item(dr_choice_frame(c, p->step_id, p->frame), p->item);
        s->table = s->has_groups ? s->table : row->table;
        dr_choice_add_item(c, p->step_id, p->frame, p->item);
    }
}

static enum dr_code check_matches(const struct dr_request *r, struct restore_selection *s,
                                  struct dr_err *err)
{
    const struct restore_job *job = r->details;
    const struct dr_rows_gaps gaps = dr_rows_gaps(s->rows);
    const bool has_damage = gaps.damaged_frames + gaps.damaged_items > 0;
    const enum dr_code code = has_damage ? DR_CORRUPT : DR_NOT_FOUND;
    const char *where = has_damage ? "the undamaged part of the archive" : "the archive";
    const char *missing = job->key_count > 0 ? dr_rows_missing_key(s->rows) : nullptr;
    s->choice.reports_damage = has_damage && job->key_count == 0;
    if (missing != nullptr) {
        return dr_fail(err, code, "the key %.200s is not in %s of operation %" PRId64, missing,
                       where, s->source.id);
    }
    return s->choice.frame_count > 0
               ? DR_OK
               : dr_fail(err, code, "nothing in %s of operation %" PRId64 " matches", where,
                         s->source.id);
}

static enum dr_code choose(const struct dr_request *r, struct restore_selection *s,
                           struct dr_set *owners, struct dr_err *err)
{
    for (size_t i = 0; i < s->choice.step_count; i++) {
        s->step[i].items = 0;
    }
    DR_TRY(start_query(r, s, err));
    DR_TRY(choose_items(s, owners, err));
    DR_TRY(check_matches(r, s, err));
    if (s->attached == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_rows_select(s->rows, &(struct dr_rows_query){.table = s->attached}, err));
    DR_TRY(choose_items(s, owners, err));
    const struct dr_rows_gaps gaps = dr_rows_gaps(s->rows);
    s->choice.reports_damage |= gaps.damaged_frames + gaps.damaged_items > 0;
    return DR_OK;
}

/* Without children, whole steps are the rows of a table, and nothing need be read. */
enum dr_code restore_select(struct dr_queue *q, const struct dr_request *r,
                            struct restore_selection *s, struct dr_err *err)
{
    const struct restore_job *job = r->details;
    DR_TRY(list_steps(q, s, err));
    for (uint32_t i = 0; i < dr_rows_table_count(s->rows); i++) {
        const struct dr_archived_table *t = dr_rows_table_at(s->rows, i);
        if (dr_rows_find_attached(s->rows, t) != nullptr) {
            const bool is_meant = (restore_has_condition(r) || job->into != nullptr) &&
                                  dr_rows_table_count(s->rows) == 2;
            s->has_groups = true;
            s->table = s->table == nullptr && is_meant ? t : s->table;
        }
    }
    const bool is_apart =
        job->into != nullptr && dr_document_attached_name(job->into, s->arena) == nullptr;
    s->attached = is_apart ? nullptr : dr_rows_find_attached(s->rows, s->table);
    s->lacks_attached = is_apart && dr_rows_find_attached(s->rows, s->table) != nullptr;
    s->choice.is_partial =
        restore_has_condition(r) || (s->has_children && s->table != nullptr) || s->has_groups;
    if (s->choice.is_partial) {
        DR_AUTO(set) struct dr_set owners = {};
        DR_TRY(choose(r, s, &owners, err));
    }
    if (s->table == nullptr && dr_rows_table_count(s->rows) == 1) {
        s->table = dr_rows_table_at(s->rows, 0);
    }
    return keep_wanted_steps(s, err);
}

json_t *restore_show_change(const struct dr_request *r, struct restore_selection *s)
{
    const struct restore_job *job = r->details;
    const struct dr_archived_row *row = nullptr;
    struct dr_err ignored = {};
    if (s->table == nullptr || !s->table->is_update || s->choice.aim.is_copy ||
        dr_erasure_sift(job->context->queue, &s->source, s->rows, &ignored) != DR_OK ||
        start_query(r, s, &ignored) != DR_OK || dr_rows_next(s->rows, &row, &ignored) != DR_OK ||
        row == nullptr) {
        return nullptr;
    }
    return json_pack("[o]", dr_sql_update_show(&row->table->shape, row->value, true, s->arena));
}

static enum dr_code sample_rows(const struct dr_request *r, struct restore_selection *s,
                                struct dr_sample *sample, struct dr_err *err)
{
    const struct restore_job *job = r->details;
    DR_TRY(restore_open(job->context->queue, r, s, err));
    DR_TRY(dr_erasure_sift(job->context->queue, &s->source, s->rows, err));
    const bool is_whole = job->table == nullptr && !restore_has_condition(r);
    const uint32_t count = is_whole ? dr_rows_table_count(s->rows) : 1;
    for (uint32_t i = 0; i < count && dr_sample_begin_table(sample, count) > 0; i++) {
        s->table = is_whole ? dr_rows_table_at(s->rows, i) : s->table;
        DR_TRY(start_query(r, s, err));
        DR_TRY(dr_sample_add_rows(sample, s->rows, err));
    }
    return DR_OK;
}

/* Shows the chosen rows, without their children. */
enum dr_code restore_sample(const struct dr_prepared *p, struct dr_sample *sample,
                            struct dr_err *err)
{
    struct restore_selection s;
    if (((const struct restore_job *)p->request->details)->parts != nullptr) {
        return restore_sample_parts(p->request, sample, err);
    }
    const enum dr_code rc = sample_rows(p->request, &s, sample, err);
    restore_selection_fini(&s);
    return rc;
}
