/* SPDX-License-Identifier: Apache-2.0 */
/* Counts by table what operations have deleted or changed, and what is back. Any thread. */
#include "engine/history/history_private.h"

#include <math.h>
#include <string.h>

#include "base/array.h"
#include "base/json_build.h"
#include "base/secret.h"
#include "base/set.h"
#include "base/url_rules.h"
#include "engine/archive_registry/certificate.h"
#include "engine/encryption/encryption.h"
#include "engine/kind.h"
#include "engine/operation/show.h"
#include "engine/operation/stored.h"
#include "engine/queue/children.h"
#include "engine/queue/history.h"
#include "engine/undo/conflicts.h"

/* Certificates, plans and lists of conflicts leave out the schema of the operation's target. */
static json_t *counts_of(json_t *tables, const char *name)
{
    json_t *found = json_object_get(tables, name);
    DR_JSON_MEMBERS (table, counts, found == nullptr ? tables : nullptr) {
        found = found == nullptr && dr_history_names_table(name, table) ? counts : found;
    }
    return found;
}

static void add_table(json_t *tables, const struct dr_op *op, const char *name, json_int_t items)
{
    const bool lacks_schema = strchr(name, '.') == nullptr && strchr(op->target, '.') != nullptr;
    DR_AUTO(free)
    char *whole = dr_asprintf("%.*s%s", lacks_schema ? (int)strcspn(op->target, ".") + 1 : 0,
                              op->target, name);
    if (items > 0 && json_object_get(tables, whole) == nullptr) {
        (void)json_object_set_new(tables, whole,
                                  json_pack("{s:i, s:i}", "items", 0, "put_back", 0));
    }
    dr_json_increase(json_object_get(tables, whole), "items", items);
}

static void subtract_line(void *tables, const json_t *line)
{
    if (dr_json_get_flag(line, "reference")) { /* a column of a row that was never deleted */
        return;
    }
    dr_json_increase(counts_of(tables, dr_json_get_string(line, "table")), "put_back",
                     -dr_json_get_integer(line, "items"));
}

static double planned_rows(const json_t *branch)
{
    const bool is_deleted = strcmp(dr_json_get_string(branch, "action"), "delete") == 0;
    return is_deleted ? (double)dr_json_get_count(branch, "rows") : 0;
}

static void divide_as_planned(const struct dr_op *op, const json_t *tree, json_t *tables)
{
    double planned = 0;
    DR_JSON_EACH (branch, tree) {
        planned += planned_rows(branch);
    }
    DR_JSON_EACH (branch, planned > 0 ? tree : nullptr) {
        add_table(tables, op, dr_json_get_string(branch, "table"),
                  llround(planned_rows(branch) * (double)op->items_done / planned));
    }
    DR_JSON_MEMBERS (name, counts, (uint64_t)planned != op->items_done ? tables : nullptr) {
        (void)json_object_set_new(counts, "estimated", json_true());
    }
}

/* No record says in which tables the rows of erased people were. */
static void subtract_left_out(const struct dr_op *op, json_t *tables)
{
    json_int_t back = 0;
    DR_JSON_MEMBERS (name, counts, tables) {
        back += dr_json_get_integer(counts, "put_back");
    }
    if (op->items_left_out == 0 || back <= 0) {
        return;
    }
    const double share = fmin(1, (double)op->items_left_out / (double)back);
    DR_JSON_MEMBERS (name, counts, tables) {
        dr_json_increase(counts, "put_back",
                         -llround(ceil(share * (double)dr_json_get_integer(counts, "put_back"))));
        if (share < 1 && json_object_size(tables) > 1) {
            (void)json_object_set_new(counts, "estimated", json_true());
        }
    }
}

/* For a purge with children. Its certificate has the counts, but is written at the end, and
 * withdrawn by a rollback. Its plan's tree is removed when an erasure becomes final. */
static void divide(struct dr_queue *q, const struct dr_op *op, const json_t *tree,
                   const json_t *certificate, json_t *tables)
{
    DR_JSON_EACH (t, json_object_get(certificate, "tables")) {
        add_table(tables, op, dr_json_get_string(t, "table"), dr_json_get_integer(t, "deleted"));
    }
    if (certificate == nullptr) {
        divide_as_planned(op, tree, tables);
    }
    if (op->desired_state == DR_DESIRED_ROLLBACK && op->ended_at != 0) {
        DR_JSON_MEMBERS (name, counts, tables) {
            dr_json_increase(counts, "put_back", dr_json_get_integer(counts, "items"));
        }
        const enum dr_code ignored = dr_conflicts_each(q, op->id, subtract_line, tables, nullptr);
        (void)ignored; /* without the key */
        subtract_left_out(op, tables);
    }
}

bool dr_history_is_copy(struct dr_queue *q, const struct dr_op *restore)
{
    DR_AUTO(str) struct dr_str stored = {};
    DR_AUTO(json) json_t *command = nullptr;
    if (dr_encryption_last_command(q, restore->id, &command, nullptr) != DR_OK &&
        dr_queue_last_command(q, restore->id, &stored, nullptr) == DR_OK) { /* it is not sealed */
        command = json_loads(dr_str_text(&stored), 0, nullptr);
    }
    return dr_json_get_flag(json_object_get(command, "archive_restore"), "copy");
}

/* A restore counts the items that were there already, so a repeated one is left out. */
static enum dr_code add_restore(struct dr_queue *q, int64_t id, struct dr_set *seen, json_t *tables,
                                struct dr_err *err)
{
    struct dr_op restore;
    DR_AUTO(json) json_t *plan = nullptr;
    DR_TRY(dr_queue_op(q, id, &restore, err));
    if (restore.items_done == 0 || dr_history_is_copy(q, &restore) ||
        !dr_set_add(seen, &restore.plan_hash, sizeof restore.plan_hash) ||
        dr_job_read_summary(q, id, &plan, nullptr) != DR_OK) {
        return DR_OK;
    }
    const double share = (double)restore.items_done / ((double)restore.items_estimated + 1e-9);
    DR_JSON_EACH (t, json_object_get(json_object_get(plan, "layout"), "tables")) {
        json_t *counts = json_object_size(tables) == 1
                             ? json_object_iter_value(json_object_iter(tables))
                             : counts_of(tables, dr_json_get_string(t, "table"));
        const json_int_t left =
            dr_json_get_integer(counts, "items") - dr_json_get_integer(counts, "put_back");
        const json_int_t rows = llround((double)dr_json_get_count(t, "rows") * share);
        dr_json_increase(counts, "put_back", rows < left ? rows : left);
    }
    return DR_OK;
}

/* A damaged one counts as missing, so that the plan's estimate takes its place. */
static enum dr_code read_certificate(struct dr_queue *q, int64_t op_id, json_t **out,
                                     struct dr_err *err)
{
    const enum dr_code rc = dr_certificate_read(q, op_id, out, err);
    if (rc != DR_INPUT && rc != DR_CORRUPT) {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

/* Without restores. */
static enum dr_code count_tables(struct dr_history_page *page, const struct dr_op *op,
                                 json_t *tables, struct dr_err *err)
{
    struct dr_queue *q = page->queue;
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    const json_t *tree = nullptr;
    const json_t *erased = nullptr;
    DR_AUTO(json) json_t *plan = nullptr;
    DR_AUTO(json) json_t *certificate = nullptr;
    if (kind != nullptr && kind->runner != nullptr) {
        if (dr_job_read_summary(q, op->id, &plan, nullptr) == DR_OK) {
            tree = json_object_get(json_object_get(plan, "layout"), "tree");
        }
        DR_TRY(read_certificate(q, op->id, &certificate, err));
    }
    if (tree != nullptr || json_object_get(certificate, "tables") != nullptr) {
        divide(q, op, tree, certificate, tables);
        return DR_OK;
    }
    DR_TRY(history_read(page, HISTORY_ERASED, op->id, &erased, err));
    (void)json_object_update_new(tables, json_deep_copy(erased));
    return DR_OK;
}

static enum dr_code count_restores(struct dr_history_page *page, const struct dr_op *op,
                                   json_t *tables, struct dr_err *err)
{
    const json_t *restores = nullptr;
    DR_AUTO(set) struct dr_set seen = {};
    if (op->desired_state == DR_DESIRED_ROLLBACK) { /* it also counts what was there already */
        return DR_OK;
    }
    DR_TRY(history_read(page, HISTORY_RESTORES, op->id, &restores, err));
    DR_JSON_EACH (id, restores) {
        DR_TRY(add_restore(page->queue, json_integer_value(id), &seen, tables, err));
    }
    return DR_OK;
}

/* What was back once stays counted. A repeated rollback calls a row a conflict if it has changed
 * since the first, and restores are pruned. */
static void keep_put_back(const json_t *stored, json_t *tables)
{
    DR_JSON_MEMBERS (name, counts, tables) {
        json_t *put_back = json_object_get(counts, "put_back");
        const json_int_t before = dr_json_get_integer(json_object_get(stored, name), "put_back");
        if (before > json_integer_value(put_back)) {
            (void)json_integer_set(put_back, before);
        }
    }
}

/* Plans and lists of conflicts go with the archive, so the stored items hold from then on. */
static void take_stored_items(const json_t *stored, json_t *tables)
{
    DR_JSON_MEMBERS (name, counts, stored) {
        json_t *copy = json_copy(counts);
        dr_json_put(&copy, "put_back", json_integer(0));
        (void)json_object_set_new(tables, name, copy);
    }
}

enum dr_code dr_history_tables(struct dr_history_page *page, const struct dr_op *op, json_t **out,
                               struct dr_err *err)
{
    const json_t *stored = nullptr;
    *out = json_object();
    if (op->source_op != 0 || op->has_children || op->items_done == 0) {
        return DR_OK;
    }
    const bool is_imported = op->origin.op_id != 0; /* then its tallies may lack the items */
    if ((op->is_summarized || op->is_archive_expired || op->undo_round > 0) && !is_imported) {
        DR_TRY(history_read(page, HISTORY_STORED, op->id, &stored, err));
    }
    if (stored != nullptr && op->is_summarized) {
        (void)json_object_update_new(*out, json_deep_copy(stored));
        return DR_OK;
    }
    if (stored != nullptr && op->is_archive_expired) {
        take_stored_items(stored, *out);
    } else {
        DR_TRY(count_tables(page, op, *out, err));
    }
    DR_TRY(count_restores(page, op, *out, err));
    keep_put_back(stored, *out);
    return DR_OK;
}

/* ---- tallies ---- */

const char *history_valid_text(const char *text, struct dr_arena *arena)
{
    DR_AUTO(json) json_t *valid = dr_show_text_json(text);
    return dr_arena_strdup(arena, json_string_value(valid));
}

const char *history_store_url(const struct dr_op *op, struct dr_arena *arena)
{
    char hidden[DR_URL_BYTES];
    if (dr_url_rules(op->store_url)->is_file) {
        return history_valid_text(op->store_url, arena);
    }
    return history_valid_text(dr_secret_hide_url(op->store_url, hidden, sizeof hidden), arena);
}

enum dr_code history_add_tallies(struct dr_history_page *page, const struct dr_op *op,
                                 struct dr_arena *arena, struct dr_summary *summary,
                                 struct dr_err *err)
{
    const char *policy = "";
    DR_AUTO(json) json_t *tables = nullptr;
    DR_TRY(dr_history_tables(page, op, &tables, err));
    if (json_object_size(tables) == 0) {
        return DR_OK;
    }
    bool is_counted_already = false;
    DR_TRY(dr_queue_was_pruned(page->queue, &op->origin, &is_counted_already, err));
    DR_TRY(history_policy(page, op->id, &policy, err));
    struct dr_tally_key key = {.store_url = history_store_url(op, arena),
                               .target = "",
                               .action = dr_kinds_words(op->kind)->done,
                               .noun = dr_show_noun(op),
                               .policy = dr_arena_strdup(arena, policy),
                               .status = dr_show_status(page->queue, op)};
    if (counts_of(tables, op->target) == nullptr) {
        key.target = history_valid_text(op->target, arena);
    }
    DR_JSON_MEMBERS (name, counts, tables) {
        const json_int_t items = is_counted_already ? 0 : dr_json_get_integer(counts, "items");
        key.table = dr_arena_strdup(arena, name);
        DR_ARRAY_GROW_IN(arena, summary->tally, summary->tally_count, summary->tally_room);
        summary->tally[summary->tally_count++] =
            (struct dr_table_tally){.key = key,
                                    .items = items,
                                    .put_back = dr_json_get_integer(counts, "put_back"),
                                    .operations = 1,
                                    .estimated = dr_json_get_flag(counts, "estimated"),
                                    .last_at = op->started_at};
    }
    return DR_OK;
}
