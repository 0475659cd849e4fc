/* SPDX-License-Identifier: Apache-2.0 */
/* What legal holds mean for a plan, and for the archive of an operation. Any thread. */
#include <string.h>
#include <strings.h>

#include "base/json_build.h"
#include "engine/legal/legal_private.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/plan/builder.h"
#include "engine/plan/reclaim.h"
#include "engine/runner.h"

/* ---- plans ---- */

enum dr_code dr_legal_hold_guard_session(const struct dr_session *s, struct dr_err *err)
{
    if (s->store == NULL || (s->runner != NULL && s->runner->obeys_legal_holds)) {
        return DR_OK;
    }
    const json_t *first = json_array_get(dr_store_legal_holds(s->store)->list, 0);
    if (s->runner != NULL && first != NULL) {
        return dr_fail(err, DR_REFUSED,
                       "legal hold %s is on this store, and this kind of operation cannot leave "
                       "held items out",
                       dr_json_get_text(first, "name"));
    }
    return dr_store_guard_legal(s->store, err);
}

static enum dr_code guard_commands(const struct dr_plan *p, struct dr_store *store,
                                   struct dr_err *err)
{
    struct dr_plan_iter *it = NULL;
    struct dr_plan_step step;
    bool has_step = true;
    dr_plan_begin(p, &it);
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && has_step) {
        rc = dr_plan_next(it, &step, &has_step, err);
        if (rc == DR_OK && has_step && step.kind == DR_STEP_COMMAND &&
            !dr_plan_is_reclaim_command(step.query) &&
            dr_runner_find(p->request->store_url, step.query) == NULL) {
            rc = dr_store_guard_legal_commands(store, step.query, err);
        }
    }
    dr_plan_end(it);
    return rc;
}

enum dr_code dr_legal_hold_plan(struct dr_plan *p, struct dr_store *store, struct dr_err *err)
{
    const json_t *list = store == NULL ? NULL : dr_store_legal_holds(store)->list;
    struct dr_str names = {0};
    if (list == NULL) {
        return DR_OK;
    }
    p->legal_holds = json_array();
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *hold = json_array_get(list, i);
        dr_str_addf(&names, "%s%s", i > 0 ? ", " : "", dr_json_get_text(hold, "name"));
        dr_json_push(&p->legal_holds,
                     json_pack("{s:s, s:s}", "name", dr_json_get_text(hold, "name"), "added_at",
                               dr_json_get_text(hold, "added_at")));
    }
    for (uint32_t i = 0; i < p->part_count; i++) {
        p->held += p->part[i]->surveyed != NULL ? p->part[i]->surveyed->rows_held : 0;
    }
    const char *text = dr_plan_take_text(p, &names);
    if (p->held > 0) {
        const char *noun = p->request->kind->say.items;
        dr_plan_add_scope(p, "held", "%s selected %.*s stay%s; legal holds on this store: %s",
                          dr_plan_count_text(p, p->held), (int)strlen(noun) - (p->held == 1), noun,
                          p->held == 1 ? "s" : "", text);
    } else {
        dr_plan_add_scope(p, "legal holds", "%s; what they hold stays", text);
    }
    return p->has_failed || p->legal_holds == NULL ? dr_fail_text(err)
                                                   : guard_commands(p, store, err);
}

enum dr_code dr_legal_hold_count_left(struct dr_queue *q, int64_t op_id, uint64_t *out,
                                      struct dr_err *err)
{
    struct dr_op op = {0};
    DR_AUTO(json) json_t *summary = NULL;
    DR_TRY(dr_queue_held(q, op_id, out, err));
    DR_TRY(dr_queue_op(q, op_id, &op, err));
    if (op.status == DR_O_DONE) {
        return DR_OK;
    }
    enum dr_code rc = dr_job_read_summary(q, op_id, &summary, err);
    const uint64_t planned = dr_json_get_count(summary, "held");
    *out = planned > *out ? planned : *out;
    return rc;
}

/* ---- archives ---- */

static bool was_obeyed(const json_t *hold, const json_t *summary)
{
    const json_t *obeyed = json_object_get(summary, "legal_holds");
    for (size_t i = 0; i < json_array_size(obeyed); i++) {
        const json_t *one = json_array_get(obeyed, i);
        if (json_equal(json_object_get(one, "name"), json_object_get(hold, "name")) &&
            json_equal(json_object_get(one, "added_at"), json_object_get(hold, "added_at"))) {
            return true;
        }
    }
    return false;
}

/* `shown` is a table, with or without its schema. */
static bool is_named(const char *shown, const char *table)
{
    const size_t own = strlen(shown);
    const size_t len = strlen(table);
    return own >= len && strcasecmp(shown + own - len, table) == 0 &&
           (own == len || shown[own - len - 1] == '.');
}

static bool is_among(const char *shown, const json_t *tables)
{
    bool is_found = false;
    for (size_t i = 0; !is_found && i < json_array_size(tables); i++) {
        is_found = is_named(shown, json_string_value(json_array_get(tables, i)));
    }
    return is_found;
}

/* Whether one of the entries may name the hold's table under `key`. */
static bool has_table(const json_t *entries, const char *key, const json_t *hold)
{
    bool is_found = false;
    for (size_t i = 0; !is_found && i < json_array_size(entries); i++) {
        const char *shown = dr_json_get_text(json_array_get(entries, i), key);
        is_found = shown == NULL || is_named(shown, dr_json_get_text(hold, "table")) ||
                   is_among(shown, json_object_get(hold, "kin")) ||
                   is_among(shown, json_object_get(hold, "archive_names"));
    }
    return is_found;
}

static bool has_database(const json_t *parts, const char *database)
{
    bool is_found = database == NULL || json_array_size(parts) == 0;
    for (size_t i = 0; !is_found && i < json_array_size(parts); i++) {
        const char *shown = dr_json_get_text(json_array_get(parts, i), "collection");
        is_found = shown == NULL || (strncasecmp(shown, database, strlen(database)) == 0 &&
                                     shown[strlen(database)] == '.');
    }
    return is_found;
}

/* A summary that cannot be read, or names no table, proves nothing. */
static bool may_contain(const json_t *summary, const json_t *hold)
{
    const json_t *parts = json_object_get(summary, "parts");
    const json_t *tree = json_object_get(json_object_get(summary, "layout"), "tree");
    if (was_obeyed(hold, summary)) {
        return false;
    }
    if (dr_json_get_text(hold, "table") == NULL) {
        return has_database(parts, dr_json_get_text(hold, "database"));
    }
    return json_array_size(parts) + json_array_size(tree) == 0 ||
           has_table(parts, "collection", hold) || has_table(tree, "table", hold);
}

struct archives {
    struct dr_queue *queue;
    const char *url;
    json_t *tables; /* as keys */
};

static void note_tables(const json_t *entries, const char *key, json_t **tables)
{
    for (size_t i = 0; i < json_array_size(entries); i++) {
        const char *shown = dr_json_get_text(json_array_get(entries, i), key);
        if (shown != NULL) {
            dr_json_put(tables, shown, json_true());
        }
    }
}

static enum dr_code note_archive(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct archives *a = arg;
    DR_AUTO(json) json_t *summary = NULL;
    if (op->is_archive_expired || op->is_irreversible ||
        !legal_is_same_kind(a->url, op->store_url) ||
        dr_job_read_summary(a->queue, op->id, &summary, NULL) != DR_OK) {
        return DR_OK;
    }
    note_tables(json_object_get(summary, "parts"), "collection", &a->tables);
    note_tables(json_object_get(json_object_get(summary, "layout"), "tree"), "table", &a->tables);
    return a->tables == NULL ? dr_fail_text(err) : DR_OK;
}

enum dr_code legal_list_archived(struct dr_queue *q, const char *url, json_t *out,
                                 struct dr_err *err)
{
    struct archives a = {q, url, json_object()};
    enum dr_code rc = dr_each_op(q, note_archive, &a, err);
    const char *table;
    json_t *unused;
    json_object_foreach(a.tables, table, unused)
    {
        rc = json_array_append_new(out, json_string(table)) == 0 ? rc : dr_fail_text(err);
    }
    json_decref(a.tables);
    return rc;
}

enum dr_code dr_legal_hold_guard_archive(struct dr_queue *q, const struct dr_op *op,
                                         struct dr_err *err)
{
    struct dr_undo_facts facts = {0};
    DR_AUTO(json) json_t *holds = NULL;
    DR_AUTO(json) json_t *summary = NULL;
    int64_t version = 0;
    if (op->is_archive_expired || op->is_irreversible || op->source_op != 0) {
        return DR_OK;
    }
    DR_TRY(dr_legal_hold_version(q, &version, err));
    if (version <= 0) {
        return DR_OK;
    }
    DR_TRY(dr_queue_undo_facts(q, op->id, &facts, err));
    json_decref(facts.fit);
    DR_TRY(legal_holds_on(q, op->store_url, facts.store.database, &holds, err));
    if (json_array_size(holds) > 0 && dr_job_read_summary(q, op->id, &summary, NULL) != DR_OK) {
        summary = NULL;
    }
    for (size_t i = 0; i < json_array_size(holds); i++) {
        const json_t *hold = json_array_get(holds, i);
        if (may_contain(summary, hold)) {
            return dr_fail(
                err, DR_REFUSED,
                "the archive of operation %lld may contain items under legal hold %s, and "
                "stays until that is released",
                (long long)op->id, dr_json_get_text(hold, "name"));
        }
    }
    return DR_OK;
}
