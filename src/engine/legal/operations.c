/* SPDX-License-Identifier: Apache-2.0 */
/* What legal holds mean for a plan, and for the archive of an operation. Any thread. */
#include <string.h>
#include <strings.h>

#include "archive/keys/keys.h"
#include "base/json_build.h"
#include "base/words.h"
#include "engine/legal/legal_private.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/plan/builder.h"
#include "engine/plan/reclaim.h"
#include "engine/plan/tier.h"
#include "engine/runner.h"
#include "engine/undo/conflicts.h"
#include "sql/parse/facts.h"

/* ---- plans ---- */

enum dr_code dr_legal_hold_guard_session(const struct dr_session *s, struct dr_err *err)
{
    if (s->store == nullptr || (s->runner != nullptr && s->runner->obeys_legal_holds)) {
        return DR_OK;
    }
    const struct dr_legal_hold *first = dr_store_legal_holds(s->store)->first;
    if (s->runner != nullptr && first != nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "legal hold %s is on this store, and this kind of operation cannot leave "
                       "held items out",
                       first->name);
    }
    return dr_store_guard_legal(s->store, err);
}

static enum dr_code guard_commands(const struct dr_plan *p, struct dr_store *store,
                                   struct dr_err *err)
{
    struct dr_plan_iter *it = nullptr;
    struct dr_plan_step step;
    bool has_step = true;
    dr_plan_begin(p, &it);
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && has_step) {
        rc = dr_plan_next(it, &step, &has_step, err);
        if (rc == DR_OK && has_step && step.kind == DR_STEP_COMMAND &&
            !dr_plan_is_reclaim_command(step.query) && !dr_plan_is_tier_command(step.query) &&
            dr_runner_find(p->request->store_url, step.query) == nullptr) {
            rc = dr_store_guard_legal_commands(store, step.query, err);
        }
    }
    dr_plan_end(it);
    return rc;
}

enum dr_code dr_legal_hold_plan(struct dr_plan *p, struct dr_store *store, struct dr_err *err)
{
    const struct dr_legal_hold *first =
        store == nullptr ? nullptr : dr_store_legal_holds(store)->first;
    struct dr_str names = {};
    if (first == nullptr) {
        return DR_OK;
    }
    p->legal_holds = json_array();
    for (const struct dr_legal_hold *hold = first; hold != nullptr; hold = hold->next) {
        const size_t bytes = strcspn(hold->name, "/");
        if (hold->next == nullptr || strncmp(hold->name, hold->next->name, bytes + 1) != 0) {
            dr_str_addf(&names, "%s%.*s", names.len > 0 ? ", " : "", (int)bytes, hold->name);
        }
        dr_json_push(&p->legal_holds,
                     json_pack("{s:s, s:s}", "name", hold->name, "added_at", hold->added_at));
    }
    for (uint32_t i = 0; i < p->part_count; i++) {
        p->held += p->part[i]->surveyed != nullptr ? p->part[i]->surveyed->rows_held : 0;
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
    return p->has_failed || p->legal_holds == nullptr ? dr_fail_text(err)
                                                      : guard_commands(p, store, err);
}

enum dr_code dr_legal_hold_count_left(struct dr_queue *q, int64_t op_id, uint64_t *out,
                                      struct dr_err *err)
{
    struct dr_op op = {};
    DR_AUTO(json) json_t *summary = nullptr;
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

static bool was_obeyed(const struct dr_legal_hold *hold, const json_t *summary)
{
    DR_JSON_EACH (one, json_object_get(summary, "legal_holds")) {
        if (dr_json_has_text(one, "name", hold->name) &&
            dr_json_has_text(one, "added_at", hold->added_at)) {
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

static bool is_among(const char *shown, struct dr_legal_list tables)
{
    bool is_found = false;
    for (size_t i = 0; !is_found && i < tables.count; i++) {
        is_found = is_named(shown, tables.text[i]);
    }
    return is_found;
}

/* Whether one of the entries may name the hold's table under `key`. */
static bool has_table(const json_t *entries, const char *key, const struct dr_legal_hold *hold)
{
    bool is_found = false;
    for (size_t i = 0; !is_found && i < json_array_size(entries); i++) {
        const char *shown = dr_json_get_text(json_array_get(entries, i), key);
        is_found = shown == nullptr || is_named(shown, hold->table) || is_among(shown, hold->kin) ||
                   is_among(shown, hold->archive_names);
    }
    return is_found;
}

static bool has_database(const json_t *parts, const char *database)
{
    bool is_found = database == nullptr || json_array_size(parts) == 0;
    for (size_t i = 0; !is_found && i < json_array_size(parts); i++) {
        const char *shown = dr_json_get_text(json_array_get(parts, i), "collection");
        is_found = shown == nullptr || (strncasecmp(shown, database, strlen(database)) == 0 &&
                                        shown[strlen(database)] == '.');
    }
    return is_found;
}

/* A summary that cannot be read, or names no table, proves nothing. */
static bool may_contain(const json_t *summary, const struct dr_legal_hold *hold)
{
    const json_t *parts = json_object_get(summary, "parts");
    const json_t *tree = json_object_get(json_object_get(summary, "layout"), "tree");
    if (was_obeyed(hold, summary)) {
        return false;
    }
    if (hold->table == nullptr) {
        return has_database(parts, hold->database);
    }
    return json_array_size(parts) + json_array_size(tree) == 0 ||
           has_table(parts, "collection", hold) || has_table(tree, "table", hold);
}

struct archives {
    struct dr_queue *queue;
    const char *url;
    struct dr_set *tables;
};

static void note_tables(const json_t *entries, const char *key, struct dr_set *tables)
{
    for (size_t i = 0; i < json_array_size(entries); i++) {
        (void)dr_set_add_text(tables, dr_json_get_text(json_array_get(entries, i), key));
    }
}

static enum dr_code note_archive(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct archives *a = arg;
    DR_AUTO(json) json_t *summary = nullptr;
    if (!legal_is_same_kind(a->url, op->store_url) ||
        dr_job_read_summary(a->queue, op->id, &summary, nullptr) != DR_OK) {
        return DR_OK;
    }
    note_tables(json_object_get(summary, "parts"), "collection", a->tables);
    note_tables(json_object_get(json_object_get(summary, "layout"), "tree"), "table", a->tables);
    return DR_OK;
}

enum dr_code legal_list_archived(struct dr_queue *q, const char *url, struct dr_set *out,
                                 struct dr_err *err)
{
    return dr_each_op_of(q, DR_OPS_KEPT, note_archive, &(struct archives){q, url, out}, err);
}

/* An erasure must become final in time, and has few items, so each of them is tried. A condition
 * that reads other rows may have lost those to the erasure, and then selects too little. */
static bool can_try_items(const struct dr_op *op, const json_t *summary,
                          const struct dr_legal_hold *hold)
{
    DR_JSON_EACH (line, json_object_get(json_object_get(summary, "layout"), "tree")) {
        const char *table = dr_json_get_string(line, "table");
        const char *dot = strrchr(table, '.');
        const bool is_changed = !dr_is_listed(dr_json_get_string(line, "action"), "delete keep");
        const bool is_held = hold->table == nullptr || hold->with_children ||
                             strcasecmp(dot != nullptr ? dot + 1 : table, hold->table) == 0;
        if (is_changed && is_held && dr_json_get_integer(line, "rows") != 0) {
            return false; /* of an unlinked row, the archive has only the reference */
        }
    }
    return dr_uid_is_private(op->uid) && !dr_sql_may_have_subquery(hold->where);
}

enum dr_code dr_legal_hold_guard_archive_except(struct dr_queue *q, const struct dr_op *op,
                                                const json_t *ignored, struct dr_err *err)
{
    struct dr_undo_facts facts = {};
    DR_AUTO(holds) struct dr_legal_holds holds = {};
    DR_AUTO(json) json_t *summary = nullptr;
    DR_AUTO(json) json_t *awaited = nullptr; /* the holds that have kept items from its rollback */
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
    if (holds.first != nullptr && dr_job_read_summary(q, op->id, &summary, nullptr) != DR_OK) {
        summary = nullptr;
    }
    DR_TRY(holds.first == nullptr ? DR_OK : dr_conflicts_read_held(q, op, &awaited, err));
    bool is_free = false;
    for (const struct dr_legal_hold *hold = holds.first; hold != nullptr; hold = hold->next) {
        const size_t name_bytes = strcspn(hold->name, "/");
        if (json_object_getn(ignored, hold->name, name_bytes) != nullptr) {
            continue;
        }
        const bool is_awaited = json_object_getn(awaited, hold->name, name_bytes) != nullptr;
        bool is_suspect = may_contain(summary, hold);
        if (is_suspect && can_try_items(op, summary, hold)) {
            is_free = is_free || legal_is_archive_free(q, op);
            is_suspect = !is_free;
        }
        if (is_awaited || is_suspect) {
            return dr_fail(
                err, DR_REFUSED,
                "the archive of operation %lld may contain items under legal hold %s, and "
                "stays until that is released",
                (long long)op->id, hold->name);
        }
    }
    return DR_OK;
}

enum dr_code dr_legal_hold_guard_archive(struct dr_queue *q, const struct dr_op *op,
                                         struct dr_err *err)
{
    return dr_legal_hold_guard_archive_except(q, op, nullptr, err);
}

enum dr_code dr_legal_hold_guard_copy(struct dr_queue *q, const struct dr_legal_copy *copy,
                                      struct dr_err *err)
{
    DR_AUTO(holds) struct dr_legal_holds holds = {};
    DR_AUTO(json)
    json_t *summary =
        json_pack("{s:[{s:o}], s:O*}", "parts", "collection",
                  json_sprintf("%s.%s", copy->schema, copy->table), "legal_holds", copy->obeyed);
    DR_TRY(dr_legal_hold_compare(q, err));
    DR_TRY(legal_holds_on(q, copy->url, copy->database, &holds, err));
    for (const struct dr_legal_hold *hold = holds.first; hold != nullptr; hold = hold->next) {
        if (may_contain(summary, hold)) {
            return dr_fail(err, DR_REFUSED, "the rows of %s may be under legal hold %s",
                           copy->table, hold->name);
        }
    }
    return DR_OK;
}
