/* SPDX-License-Identifier: Apache-2.0 */
/* Counts by table what operations have deleted or changed, and what is back. Any thread. */
#include "engine/history/history.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_build.h"
#include "base/named.h"
#include "base/set.h"
#include "engine/archive_registry/certificate.h"
#include "engine/encryption/encryption.h"
#include "engine/kind.h"
#include "engine/operation/show.h"
#include "engine/operation/stored.h"
#include "engine/queue/children.h"
#include "engine/queue/history.h"
#include "engine/undo/conflicts.h"
#include "obs/log.h"

enum { URL_BYTES = 512 };

/* ---- one operation ---- */

/* Certificates, plans and lists of conflicts leave out the schema of the operation's target. */
static json_t *counts_of(json_t *tables, const char *name)
{
    json_t *found = json_object_get(tables, name);
    DR_JSON_MEMBERS (table, counts, found == NULL ? tables : NULL) {
        found = found == NULL && dr_history_names_table(name, table) ? counts : found;
    }
    return found;
}

static void add_table(json_t *tables, const struct dr_op *op, const char *name, json_int_t items)
{
    const bool lacks_schema = strchr(name, '.') == NULL && strchr(op->target, '.') != NULL;
    DR_AUTO(free)
    char *whole = dr_asprintf("%.*s%s", lacks_schema ? (int)strcspn(op->target, ".") + 1 : 0,
                              op->target, name);
    if (items > 0 && json_object_get(tables, whole) == NULL) {
        (void)json_object_set_new(tables, whole,
                                  json_pack("{s:i, s:i}", "items", 0, "put_back", 0));
    }
    dr_json_increase(json_object_get(tables, whole), "items", items);
}

static void subtract_line(void *tables, const json_t *line)
{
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
    DR_JSON_EACH (branch, planned > 0 ? tree : NULL) {
        add_table(tables, op, dr_json_get_string(branch, "table"),
                  llround(planned_rows(branch) * (double)op->items_done / planned));
    }
    DR_JSON_MEMBERS (name, counts, (uint64_t)planned != op->items_done ? tables : NULL) {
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
    if (certificate == NULL) {
        divide_as_planned(op, tree, tables);
    }
    if (op->desired_state == DR_DESIRED_ROLLBACK && op->ended_at != 0) {
        DR_JSON_MEMBERS (name, counts, tables) {
            dr_json_increase(counts, "put_back", dr_json_get_integer(counts, "items"));
        }
        const enum dr_code ignored = dr_conflicts_each(q, op->id, subtract_line, tables, NULL);
        (void)ignored; /* without the key */
        subtract_left_out(op, tables);
    }
}

bool dr_history_is_copy(struct dr_queue *q, const struct dr_op *restore)
{
    DR_AUTO(str) struct dr_str stored = {0};
    DR_AUTO(json) json_t *command = NULL;
    if (dr_encryption_last_command(q, restore->id, &command, NULL) != DR_OK &&
        dr_queue_last_command(q, restore->id, &stored, NULL) == DR_OK) { /* it is not sealed */
        command = json_loads(dr_str_text(&stored), 0, NULL);
    }
    return dr_json_get_flag(json_object_get(command, "archive_restore"), "copy");
}

/* A restore counts the items that were there already, so a repeated one is left out. */
static enum dr_code add_restore(struct dr_queue *q, int64_t id, struct dr_set *seen, json_t *tables,
                                struct dr_err *err)
{
    struct dr_op restore;
    DR_AUTO(json) json_t *plan = NULL;
    DR_TRY(dr_queue_op(q, id, &restore, err));
    if (restore.items_done == 0 || dr_history_is_copy(q, &restore) ||
        !dr_set_add(seen, &restore.plan_hash, sizeof restore.plan_hash) ||
        dr_job_read_summary(q, id, &plan, NULL) != DR_OK) {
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

enum dr_code dr_history_counts_read(struct dr_queue *q, dr_wall_ms from,
                                    struct dr_history_counts *out, struct dr_err *err)
{
    DR_TRY(dr_queue_erased_by_table(q, 0, from, &out->erased, err));
    return dr_queue_restores(q, &out->restores, err);
}

void dr_history_counts_fini(struct dr_history_counts *c)
{
    json_decref(c->erased);
    json_decref(c->restores);
}

enum dr_code dr_history_tables(struct dr_queue *q, const struct dr_op *op,
                               const struct dr_history_counts *known, json_t **out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *plan = NULL;
    DR_AUTO(json) json_t *certificate = NULL;
    DR_AUTO(json) json_t *own = NULL;
    DR_AUTO(set) struct dr_set seen = {0};
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    *out = json_object();
    if (op->source_op != 0 || op->has_children || op->items_done == 0) {
        return DR_OK;
    }
    const bool has_runner = kind != NULL && kind->runner != NULL;
    const bool has_plan = has_runner && dr_job_read_summary(q, op->id, &plan, NULL) == DR_OK;
    const json_t *tree = has_plan ? json_object_get(json_object_get(plan, "layout"), "tree") : NULL;
    if (has_runner) {
        DR_TRY(dr_certificate_read(q, op->id, &certificate, err));
    }
    if (tree != NULL || json_object_get(certificate, "tables") != NULL) {
        divide(q, op, tree, certificate, *out);
    } else {
        DR_TRY(known != NULL ? DR_OK : dr_queue_erased_by_table(q, op->id, 0, &own, err));
        (void)json_object_update(*out,
                                 dr_queue_member(known != NULL ? known->erased : own, op->id));
    }
    /* A rollback also counts what was there already. */
    const bool counts_restores = known != NULL && op->desired_state != DR_DESIRED_ROLLBACK;
    DR_JSON_EACH (id, counts_restores ? dr_queue_member(known->restores, op->id) : NULL) {
        DR_TRY(add_restore(q, json_integer_value(id), &seen, *out, err));
    }
    return DR_OK;
}

/* ---- many operations ---- */

struct totals {
    struct dr_queue *queue;
    const struct dr_history_counts *known;
    json_t *sums; /* by store, table and action */
};

/* Operations come newest first. */
static json_t *find_sum(json_t *sums, const struct dr_op *op, const char *table)
{
    char url[URL_BYTES];
    char name[DR_NAMED_NAME_BYTES];
    const char *action = dr_kinds_words(op->kind)->done;
    const bool is_named = dr_named_name_of(op->store_url, name) != NULL;
    (void)dr_url_redact(op->store_url, url, sizeof url);
    DR_AUTO(free) char *key = dr_asprintf("%s\n%s\n%s", is_named ? name : url, table, action);
    if (json_object_get(sums, key) == NULL) {
        (void)json_object_set_new_nocheck(
            sums, key,
            json_pack("{s:o, s:s?, s:s, s:s, s:s, s:i, s:i, s:b, s:i, s:o}", "store",
                      dr_show_text_json(url), "store_name", is_named ? name : NULL, "table", table,
                      "action", action, "noun", dr_show_noun(op), "items", 0, "put_back", 0,
                      "estimated", 0, "operations", 0, "last_at", dr_json_time(op->started_at)));
    }
    return json_object_get(sums, key);
}

static enum dr_code add_op(struct dr_history_walk *w, const struct dr_op *op, struct dr_err *err)
{
    const struct totals *t = w->arg;
    const char *wanted = w->filter->table;
    DR_AUTO(json) json_t *tables = NULL;
    if (op->desired_state == DR_DESIRED_ROLLBACK && op->started_at < w->filter->from) {
        return DR_OK; /* the period has only its rollback */
    }
    DR_TRY(dr_history_tables(t->queue, op, t->known, &tables, err));
    /* The target may be an alias, a pattern or a parent table, which stands for all of them. */
    const bool is_whole = wanted == NULL || counts_of(tables, wanted) == NULL;
    DR_JSON_MEMBERS (table, counts, tables) {
        if (is_whole || dr_history_names_table(wanted, table)) {
            json_t *sum = find_sum(t->sums, op, table);
            if (dr_json_get_flag(counts, "estimated")) {
                (void)json_object_set_new(sum, "estimated", json_true());
            }
            dr_json_increase(sum, "items", dr_json_get_integer(counts, "items"));
            dr_json_increase(sum, "put_back", dr_json_get_integer(counts, "put_back"));
            dr_json_increase(sum, "operations", 1);
        }
    }
    return DR_OK;
}

static int compare_sums(const void *a, const void *b)
{
    const json_t *x = *(json_t *const *)a;
    const json_t *y = *(json_t *const *)b;
    const json_int_t more = dr_json_get_integer(y, "items") - dr_json_get_integer(x, "items");
    return more != 0 ? (more > 0) - (more < 0)
                     : strcmp(dr_json_get_string(x, "table"), dr_json_get_string(y, "table"));
}

enum dr_code dr_history_totals(struct dr_queue *q, const struct dr_op_filter *f, json_t **out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *sums = json_object();
    DR_AUTO(history_counts) struct dr_history_counts known = {0};
    size_t count = 0;
    *out = json_array();
    DR_TRY(dr_history_counts_read(q, f->from, &known, err));
    struct totals totals = {q, &known, sums};
    struct dr_history_walk w = {.filter = f, .each = add_op, .arg = &totals};
    DR_TRY(dr_history_each(q, &w, err));
    DR_AUTO(free) json_t **sorted = dr_calloc(json_object_size(sums) + 1, sizeof(json_t *));
    DR_JSON_MEMBERS (key, sum, sums) {
        sorted[count++] = sum;
    }
    qsort((void *)sorted, count, sizeof(json_t *), compare_sums);
    for (size_t i = 0; i < count; i++) {
        dr_json_push(out, json_incref(sorted[i]));
    }
    return *out == NULL ? dr_fail_text(err) : DR_OK;
}
