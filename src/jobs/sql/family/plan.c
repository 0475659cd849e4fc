/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the three steps and shows the tree. Pure. */
#include "jobs/sql/family/kind.h"

#include <string.h>

#include "base/json_build.h"
#include "data/decision.h"
#include "engine/plan/builder.h"
#include "engine/plan/columns.h"
#include "engine/plan/nightly.h"
#include "engine/plan/totals.h"
#include "jobs/sql/family/model_private.h"
#include "jobs/sql/purge/kind.h"

constexpr int INDENT_MAX = 16;
constexpr int TABLES_NAMED_MAX = 30;

static bool has_action(const json_t *line, const char *action)
{
    return strcmp(dr_json_get_text(line, "action"), action) == 0;
}

static bool fill_line(void *tree, uint64_t row, struct dr_str *cell)
{
    const json_t *line = json_array_get(tree, row);
    const char *index = dr_json_get_text(line, "index");
    int depth = (int)dr_json_get_count(line, "depth");
    dr_str_addf(&cell[0], "%*s%s", 2 * (depth < INDENT_MAX ? depth : INDENT_MAX), "",
                dr_json_get_text(line, "table"));
    dr_str_add(&cell[1], dr_json_has_text(line, "via", "chosen") ? "selected"
                                                                 : dr_json_get_text(line, "via"));
    dr_str_add(&cell[2], has_action(line, "keep") ? "kept" : dr_json_get_text(line, "action"));
    dr_print_count(&cell[3], dr_json_get_count(line, "rows"));
    dr_str_add(&cell[4], depth == 0 ? "-" : index != nullptr ? index : "MISSING");
    return true;
}

static void warn_of_index(struct dr_plan *p, const json_t *line)
{
    const char *table = dr_json_get_text(line, "table");
    const char *advice = dr_json_get_text(line, "advice");
    const char *why = dr_json_get_text(line, "scan_per_row");
    if (why == nullptr) {
        dr_warn(p->warnings, DR_WARN_CHILD_NEEDS_INDEX,
                "each batch may read all of %s; this index would help: %s;", table, advice);
        return;
    }
    const char *unless = strcmp(why, "missing_privilege") == 0
                             ? ", unless the login may set session_replication_role"
                             : "";
    dr_warn(p->warnings, DR_WARN_CHILD_NEEDS_INDEX,
            "each deleted row of %s reads all of %s%s; run %s;", dr_json_get_text(line, "parent"),
            table, unless, advice);
}

static void add_tree(struct dr_plan *p, json_t *tree)
{
    static const struct dr_column columns[] = {{.head = "TABLE"},
                                               {.head = "REACHED BY"},
                                               {.head = "ACTION"},
                                               {.head = "ROWS", .is_number = true},
                                               {.head = "INDEX"}};
    struct dr_str text = {};
    dr_print_columns(columns, sizeof columns / sizeof columns[0], json_array_size(tree), fill_line,
                     tree, &text);
    p->about = dr_plan_take_text(p, &text);
    p->is_described_by_scope = true;
    DR_JSON_EACH (line, tree) {
        if (dr_json_get_text(line, "advice") != nullptr) {
            warn_of_index(p, line);
        }
    }
}

/* A confirmation shows the scope without the tree, so the scope names the tables too. */
static void add_tables(struct dr_plan *p, const json_t *tree)
{
    DR_AUTO(json) json_t *tables = dr_plan_sum_by_table(tree);
    struct dr_str text = {};
    size_t count = 0;
    DR_JSON_MEMBERS (table, rows, tables) {
        if (++count <= TABLES_NAMED_MAX) {
            dr_str_addf(&text, "%s%s of %s", count > 1 ? ", " : "",
                        dr_plan_count_text(p, (uint64_t)json_integer_value(rows)), table);
        }
    }
    if (count > 0) {
        dr_plan_add_scope(p, "rows", "%s%s", dr_plan_take_text(p, &text),
                          count > TABLES_NAMED_MAX ? ", and more" : "");
    }
}

static void add_selection(struct dr_plan *p)
{
    const json_t *job = p->request->json;
    const json_t *tenant = json_object_get(job, "tenant");
    if (tenant != nullptr) {
        dr_plan_add_scope(p, "tenant", "%s = %s, in every table that has the column",
                          dr_json_get_text(tenant, "column"), dr_json_get_text(tenant, "value"));
        return;
    }
    dr_sql_purge_tell_selection(p);
}

/* A policy that has never deleted anything is probably not what its author wanted. */
static bool is_keeping_intended(const struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    const bool is_futile =
        r->is_policy && r->earlier_items == 0 && dr_json_get_count(p->extra, "rows") == 0;
    return !is_futile && json_object_get(r->json, "tenant") == nullptr &&
           (dr_json_get_flag(r->json, "skip_referenced") ||
            dr_json_get_length(r->json, "keep") > 0);
}

/* The drafts of 0.4.0 said that "skip_referenced" alone keeps all children, as its option does. */
static void ask_about_implied_children(struct dr_plan *p)
{
    const json_t *job = p->request->json;
    const uint64_t own =
        dr_json_get_count(p->facts, "chosen") - dr_json_get_count(p->facts, "kept");
    if (p->request->is_policy && dr_json_get_flag(job, "skip_referenced") &&
        json_object_get(job, "with_children") == nullptr &&
        dr_json_get_count(p->extra, "rows") > own) {
        dr_require_decision(p->warnings, DR_LOSS_UNCHOSEN_ROWS, "cascading-children",
                            dr_json_get_text(job, "table"),
                            "children that cascade would be deleted too; write ‹with_children›: "
                            "false to keep them, or true to delete them");
    }
}

static void add_warnings(struct dr_plan *p)
{
    ask_about_implied_children(p);
    if (dr_json_get_count(p->facts, "kept") > p->held) {
        dr_warn(p->warnings,
                is_keeping_intended(p) ? DR_WARN_KEPT_AS_ASKED : DR_WARN_REFERENCED_ROWS,
                "%s of the %s selected rows stay, because rows that are kept depend on them",
                dr_plan_count_text(p, dr_json_get_count(p->facts, "kept") - p->held),
                dr_plan_count_text(p, dr_json_get_count(p->facts, "chosen")));
    }
    if (dr_json_get_count(p->extra, "unchosen") > 0) {
        dr_warn(p->warnings, DR_WARN_REMARK,
                "%s rows of %s that were not selected go too, because they depend on selected rows",
                dr_plan_count_text(p, dr_json_get_count(p->extra, "unchosen")), p->target);
    }
}

static void add_undo_check(struct dr_plan *p)
{
    const json_t *undo_check = json_object_get(p->extra, "promise");
    const char *obstacle = dr_json_get_text(undo_check, "obstacle");
    dr_warnings_add_json(p->warnings, json_object_get(undo_check, "warnings"));
    if (dr_json_get_count(undo_check, "rehearsed") > 0) {
        dr_plan_add_scope(p, "rehearsal",
                          "tried on %s of the rows: deleted, restored and compared in a "
                          "transaction that was rolled back",
                          dr_plan_count_text(p, dr_json_get_count(undo_check, "rehearsed")));
    } else if (obstacle != nullptr) {
        dr_plan_add_scope(p, "rehearsal", "none (%s)", obstacle);
    }
    if (obstacle != nullptr) {
        dr_plan_mark_untested(p, obstacle);
    }
    if (dr_json_get_text(undo_check, "used_numbers") != nullptr) {
        dr_plan_tell_used_numbers(p, dr_json_get_text(undo_check, "used_numbers"));
    }
}

/* The part of an erasure runs at once, so its plan knows which tables it will change. A step
 * without "undecided" follows all links, as those of 0.6.0 do. */
static const char *command(struct dr_plan *p, const char *what)
{
    const bool is_erase = strcmp(what, "erase") == 0;
    json_t *step = json_pack("{s:s, s:s, s:{s:s}}", "family", what, "shape",
                             dr_json_get_text(p->extra, "shape"), "range", "collection", p->target);
    json_t *changing = json_object_get(p->extra, "changing");
    if (is_erase && p->request->is_rehearsed && changing != nullptr) {
        dr_json_put(&step, "changing", json_incref(changing));
    }
    if (is_erase && dr_json_get_flag(p->extra, "undecided")) {
        dr_json_put(&step, "undecided", json_true());
    }
    return dr_plan_json_text(p, step);
}

/* The runner finds the files of earlier steps by these positions. Other steps may follow those
 * of a single stage. */
static void add_steps(struct dr_plan *p, bool is_one_stage)
{
    const struct dr_plan_step steps[] = {
        {.kind = DR_STEP_COPY,
         .query = command(p, "collect"),
         .rollback_query = DR_PLAN_UNDO_NOTHING,
         .title = "collect the keys of the selected rows"},
        {.kind = DR_STEP_ERASE,
         .query = command(p, "erase"),
         .rollback_query = p->request->irreversible ? nullptr : command(p, "restore"),
         .estimated = dr_json_get_count(p->extra, "rows"),
         .title = "delete, children before parents"},
        {.kind = DR_STEP_VERIFY,
         .query = command(p, "verify"),
         .rollback_query = DR_PLAN_UNDO_NOTHING,
         .title = is_one_stage ? "verify the linked tables" : "verify and write the certificate"},
    };
    int64_t before = 0;
    const bool is_dropped = dr_json_get_flag(p->request->json, "drop_when_empty");
    const json_t *tables = json_object_get(p->extra, "tables");
    for (size_t i = 0; !is_dropped && i < json_array_size(tables); i++) {
        const json_t *t = json_array_get(tables, i);
        dr_plan_add_table(
            p, (struct dr_plan_table){.schema = json_string_value(json_array_get(t, 0)),
                                      .table = json_string_value(json_array_get(t, 1)),
                                      .rows = (uint64_t)json_integer_value(json_array_get(t, 2))});
    }
    for (uint32_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        struct dr_plan_step step = steps[i];
        step.node = "main";
        step.stage = is_one_stage ? 0 : i;
        step.wait_for = is_one_stage ? before : 0;
        step.is_estimate_known = true;
        before = dr_plan_add_step(p, &step);
    }
}

enum dr_code dr_sql_family_plan(struct dr_plan *p, struct dr_err *err)
{
    p->facts = json_incref(json_object_get(p->extra, "layout"));
    json_t *tree = json_object_get(p->facts, "tree");
    p->held = dr_json_get_count(p->extra, "held");
    dr_plan_hash_keys(p);
    add_selection(p);
    add_tables(p, tree);
    add_warnings(p);
    add_undo_check(p);
    add_tree(p, tree);
    if (dr_json_get_count(p->extra, "rows") > 0) {
        add_steps(p, false);
    }
    const struct dr_sql_survey *root = p->survey->sql;
    if (root != nullptr && root->new_index != nullptr && !root->serves && dr_plan_is_nightly(p)) {
        dr_plan_advise_index(p, root->new_index);
    }
    const bool is_tenant = json_object_get(p->request->json, "tenant") != nullptr;
    DR_TRY(dr_plan_guard_sight(p, is_tenant, err));
    return is_tenant ? DR_OK : dr_plan_guard_filter(p, p->survey->collection, "row", err);
}

void dr_sql_family_plan_linked(struct dr_plan *p)
{
    if (json_object_get(p->extra, DR_LINKED_TABLES) != nullptr &&
        dr_json_get_count(p->extra, "rows") > 0) {
        add_warnings(p);
        add_undo_check(p);
        add_steps(p, true);
    }
}
