/* SPDX-License-Identifier: Apache-2.0 */
/* Plans a step for each table that must be created, and then one for each node. Pure. */
#include "jobs/archive_restore/restore_private.h"

#include <inttypes.h>
#include <string.h>

#include "data/warning.h"
#include "engine/operation/selection.h"
#include "engine/plan/builder.h"
#include "engine/plan/tier.h"
#include "engine/rollback/rollback.h"
#include "engine/undo/conflicts.h"

constexpr int NAMED_MAX = 30;

static json_t *preview_of(const struct dr_plan *p)
{
    const struct restore_job *job = p->request->details;
    return json_loads(job->preview, JSON_ALLOW_NUL, nullptr);
}

static bool add_preview(const struct dr_plan *p, bool with_steps, json_t *summary)
{
    return json_object_set_new(summary, "preview", preview_of(p)) == 0;
}

/* "1 of users, 12 of orders". */
static const char *rows_text(struct dr_plan *p, const json_t *tables)
{
    struct dr_str text = {};
    for (size_t i = 0; i < json_array_size(tables) && i < NAMED_MAX; i++) {
        const json_t *t = json_array_get(tables, i);
        dr_str_addf(&text, "%s%s of %s", i > 0 ? ", " : "",
                    dr_plan_count_text(p, dr_json_get_count(t, "rows")),
                    dr_json_get_text(t, "table"));
    }
    dr_str_add(&text, json_array_size(tables) > NAMED_MAX ? ", and more" : "");
    return dr_plan_take_text(p, &text);
}

static void add_selection(struct dr_plan *p)
{
    const struct restore_job *job = p->request->details;
    DR_AUTO(json) json_t *shown = dr_selection_of_job(p->request->kind, p->request->json);
    json_t *filter = json_object_get(json_object_get(shown, "selection"), "filter");
    struct dr_str keys = {};
    dr_plan_add_scope(p, "from", "the archive of operation %" PRId64 " (%s)", p->request->source_op,
                      dr_json_get_text(p->extra, "source"));
    for (size_t i = 0; i < job->key_count && i < NAMED_MAX; i++) {
        dr_str_addf(&keys, "%s%s", i > 0 ? "; " : "", job->key[i]);
    }
    if (job->key_count > 0) {
        dr_plan_add_scope(p, "keys", "%s%s", dr_plan_take_text(p, &keys),
                          job->key_count > NAMED_MAX ? "; and more" : "");
    }
    if (filter != nullptr) {
        dr_plan_add_scope(p, "filter", "%s", dr_plan_json_text(p, json_incref(filter)));
    }
}

/* A confirmation shows only the scope, so a difference that keeps rows out is a warning too. */
static void add_findings(struct dr_plan *p)
{
    DR_AUTO(json) json_t *preview = preview_of(p);
    struct dr_str about = {};
    p->has_failed = p->has_failed || preview == nullptr;
    dr_rollback_print_differences(preview, false, &about);
    if (about.len > 0) {
        dr_warn(p->warnings, DR_WARN_INCOMPLETE_RESTORE,
                "tables have changed, and their rows stay out until an option says what "
                "to do; --dry-run shows how");
    }
    dr_str_clear(&about);
    dr_rollback_print_differences(preview, true, &about);
    if (p->request->is_dry_run) {
        dr_rollback_print_counts(preview, &about);
        dr_conflicts_print_held(json_object_get(preview, "legal_holds"), true, &about);
        p->is_incomplete = !dr_json_get_flag(preview, "complete");
        p->add_details = add_preview;
    }
    p->about = dr_plan_take_text(p, &about);
    p->is_described_by_scope = true;
}

static void add_target(struct dr_plan *p, const json_t *tables)
{
    const struct restore_job *job = p->request->details;
    if (job->into != nullptr) {
        dr_plan_add_scope(p, "into", "%s", dr_json_get_text(json_array_get(tables, 0), "to"));
    } else if (dr_json_get_flag(json_object_get(p->extra, "aim"), "copy")) {
        dr_plan_add_scope(p, "into", "another database");
    }
}

/* One after the other, because a table may refer to an earlier one. */
static void add_creations(struct dr_plan *p)
{
    const json_t *creations = json_object_get(p->extra, "creations");
    const char *named = "";
    for (size_t i = 0; i < json_array_size(creations); i++) {
        const json_t *c = json_array_get(creations, i);
        const char *table = dr_json_get_text(c, "table");
        const struct dr_plan_step step = {.kind = DR_STEP_COMMAND,
                                          .node = dr_json_get_text(c, "node"),
                                          .query = dr_json_get_text(c, "command"),
                                          .wait_for = (int64_t)i,
                                          .is_estimate_known = true,
                                          .title = dr_plan_text(p, "create %s", table)};
        (void)dr_plan_add_step(p, &step);
        if (strcmp(named, table) != 0) {
            dr_plan_add_scope(p, "creates", "%s", table);
        }
        named = table;
    }
}

static void add_tier(struct dr_plan *p)
{
    const struct restore_job *job = p->request->details;
    if (job->tier_place != nullptr && !dr_json_get_flag(json_object_get(p->extra, "aim"), "copy")) {
        dr_plan_add_tier_step(p, job->tier_place);
        dr_plan_add_scope(p, "tier", "the restored rows leave %s", job->tier_place);
    }
}

enum dr_code restore_plan(struct dr_plan *p, struct dr_err *err)
{
    if (((const struct restore_job *)p->request->details)->parts != nullptr) {
        return restore_plan_parts(p, err);
    }
    json_t *tables = json_object_get(p->extra, "tables");
    json_t *nodes = json_object_get(p->extra, "nodes");
    const char *rows = rows_text(p, tables);
    const char *query = dr_plan_json_text(
        p, json_pack("{s:O, s:O, s:s}", RESTORE_RUNNER, json_object_get(p->extra, "aim"), "erased",
                     json_object_get(p->extra, "erased"), "rows", rows));
    dr_plan_hash_keys(p);
    add_selection(p);
    dr_plan_add_scope(p, "items", "%s", rows);
    add_target(p, tables);
    add_creations(p);
    add_findings(p);
    const uint32_t stage = p->step_count > 0;
    DR_JSON_MEMBERS (node, items, nodes) {
        const struct dr_plan_step step = {.kind = DR_STEP_COPY,
                                          .node = node,
                                          .query = query,
                                          .stage = stage,
                                          .estimated = (uint64_t)json_integer_value(items),
                                          .is_estimate_known = true,
                                          .title = "restore and read back"};
        (void)dr_plan_add_step(p, &step);
    }
    add_tier(p);
    p->facts = json_pack("{s:O}", "tables", tables);
    return p->facts == nullptr ? dr_fail_text(err) : DR_OK;
}
