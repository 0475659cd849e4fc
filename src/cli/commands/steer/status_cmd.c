/* SPDX-License-Identifier: Apache-2.0 */
/* The read-only commands status, steps, audit and explain. */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "cli/commands/steer/steer.h"
#include "cli/output/output.h"
#include "cli/state/history.h"
#include "cli/state/state.h"
#include "engine/history/audit.h"
#include "engine/operation/explain.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/plan/columns.h"
#include "engine/queue/neighbours.h"

constexpr int STEPS_DEFAULT = 100;
constexpr size_t WHEN_BYTES = 40;
constexpr size_t LIST_BYTES = 256;
constexpr size_t HOLDER_BYTES = 256;

enum dr_code dr_cli_status(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    struct dr_str out = {};
    struct dr_op_filter filter;
    char holder[HOLDER_BYTES];
    DR_TRY(dr_cli_read_filter_or_op(c, &filter, err));
    if (c->word_count == 0) {
        DR_TRY(dr_cli_queue(c, true, err));
        return dr_cli_print_ops(c, err);
    }
    DR_TRY(dr_cli_op(c, &op, err));
    if (c->is_json) {
        return dr_cli_put_json(dr_show_op_json(c->queue, &op), err);
    }
    dr_show_op(c->queue, &op, &out);
    dr_cli_put_text(&out);
    /* After a crash, the last owner's steps still appear to be running. */
    if (!dr_op_status_is_resting(op.status) &&
        !dr_queue_is_attended(c->queue, op.id, holder, sizeof holder)) {
        dr_cli_say_unowned(c, op.desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run", op.id);
    }
    return DR_OK;
}

static enum dr_code parse_status(const struct dr_cli *c, enum dr_step_status *out,
                                 struct dr_err *err)
{
    char known[LIST_BYTES] = "";
    size_t used = 0;
    const char *text = dr_args_text(c->args, "status", nullptr);
    *out = DR_S_COUNT;
    if (text == nullptr) {
        return DR_OK;
    }
    for (uint32_t s = 0; s < DR_S_COUNT; s++) {
        const char *name = dr_show_step_status((enum dr_step_status)s);
        if (strcmp(name, text) == 0 ||
            strcmp(dr_step_status_name((enum dr_step_status)s), text) == 0) {
            *out = (enum dr_step_status)s;
            return DR_OK;
        }
        if (used < sizeof known) {
            int wrote =
                snprintf(known + used, sizeof known - used, "%s%s", s == 0 ? "" : ", ", name);
            used += wrote > 0 ? (size_t)wrote : 0;
        }
    }
    return dr_fail(err, DR_USAGE, "--status must be one of %s, not \"%.40s\"", known, text);
}

struct step_list {
    json_t *list; /* NULL: they go into the table */
    struct dr_cli_table *table;
    uint64_t count, count_max;
    bool is_cut;
    const struct dr_kind_words *words; /* of the operation */
};

/* The stored kind "erase" also stands for steps that delete, mask or update. */
static const char *step_word(const struct step_list *l, const struct dr_step *s)
{
    return s->kind == DR_STEP_ERASE ? l->words->verb : dr_step_kind_name(s->kind);
}

static const struct dr_column step_columns[] = {
    {.head = "STEP", .is_number = true}, {.head = "STATUS"},
    {.head = "KIND", .drop_order = 3},   {.head = "STAGE", .is_number = true, .drop_order = 2},
    {.head = "NODE", .drop_order = 1},   {.head = "ESTIMATED", .is_number = true, .drop_order = 4},
    {.head = "DONE", .is_number = true}, {.head = "WHAT", .is_prose = true}};

static void add_step_row(const struct step_list *l, const struct dr_step *s)
{
    struct dr_str *cell = l->table->cell;
    dr_str_addf(&cell[0], "%lld", (long long)s->id);
    dr_str_add(&cell[1], dr_show_step_status(s->status));
    dr_str_add(&cell[2], step_word(l, s));
    dr_str_addf(&cell[3], "%u", s->stage);
    dr_str_add(&cell[4], s->node);
    dr_str_addf(&cell[5], "%llu", (unsigned long long)s->estimated);
    dr_str_addf(&cell[6], "%llu", (unsigned long long)s->done);
    dr_str_add(&cell[7], s->title);
    if (s->last_error[0] != '\0') {
        dr_str_addf(&cell[7], "; %s", s->last_error);
    }
    if (s->waits_because[0] != '\0') {
        dr_str_addf(&cell[7], "; %s", s->waits_because);
    }
    dr_cli_table_end_row(l->table);
}

static enum dr_code list_step(void *arg, const struct dr_step *s, bool *more, struct dr_err *err)
{
    struct step_list *l = arg;
    if (l->count_max != 0 && l->count == l->count_max) {
        l->is_cut = true;
        *more = false;
        return DR_OK;
    }
    l->count++;
    if (l->list != nullptr) {
        return dr_json_add(l->list, dr_show_step_json(s), err);
    }
    add_step_row(l, s);
    return DR_OK;
}

enum dr_code dr_cli_steps(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    enum dr_step_status status;
    DR_AUTO(cli_table) struct dr_cli_table table = {};
    struct step_list l = {.table = &table,
                          .count_max = dr_args_u64(c->args, "limit", STEPS_DEFAULT)};
    DR_TRY(parse_status(c, &status, err));
    DR_TRY(dr_cli_op(c, &op, err));
    l.words = dr_kinds_words(op.kind);
    if (c->is_json) {
        l.list = json_array();
    } else {
        dr_cli_table_init(&table, step_columns, sizeof step_columns / sizeof step_columns[0]);
    }
    enum dr_code rc = dr_each_step(c->queue, op.id, status, list_step, &l, err);
    if (rc != DR_OK) {
        json_decref(l.list);
        return rc;
    }
    if (!c->is_json) {
        dr_cli_table_finish(&table);
    }
    if (!c->is_json && dr_show_is_interrupted(c->queue, &op)) {
        dr_cli_say(c, "operation %lld is interrupted; go on with: drover %s %lld", (long long)op.id,
                   op.desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run", (long long)op.id);
    }
    if (l.is_cut) {
        dr_cli_say(c, "more than %llu steps; --limit 0 lists all", (unsigned long long)l.count_max);
    }
    return l.list != nullptr ? dr_cli_put_json(l.list, err) : DR_OK;
}

struct audit_list {
    struct dr_audit_filter *chosen;
    json_t *list; /* NULL: they go into the table */
    struct dr_cli_table *table;
    uint64_t count;
};

static const struct dr_column audit_columns[] = {{}, {}, {}, {.is_prose = true}};

static void add_audit_row(const struct dr_audit *a, const struct dr_op *op,
                          struct dr_cli_table *table)
{
    char when[WHEN_BYTES];
    char items[DR_SHOW_ITEMS_BYTES];
    char counts[DR_SHOW_COUNTS_BYTES];
    struct dr_str *what = &table->cell[3];
    dr_str_add(&table->cell[0], dr_show_when(a->at, when, sizeof when));
    dr_str_addf(&table->cell[1], "op %lld", (long long)a->op_id);
    dr_str_add(&table->cell[2], a->by);
    dr_str_add(what, a->what);
    if (op->id != 0) {
        dr_str_add(what, "  [");
        dr_print_cell(what, op->target, 0, false);
        if (dr_show_has_count(op)) {
            dr_str_addf(what, ": %s %s%s", dr_show_items(op, op->items_done, items),
                        dr_kinds_words(op->kind)->done, dr_show_undo_counts(op, counts));
        }
        dr_str_addc(what, ']');
    }
    dr_cli_table_end_row(table);
}

static enum dr_code list_audit(struct audit_list *l, const struct dr_audit *a, struct dr_err *err)
{
    bool is_match = false;
    DR_TRY(dr_history_audit_matches(l->chosen, a, &is_match, err));
    if (!is_match) {
        return DR_OK;
    }
    l->count++;
    if (l->list != nullptr) {
        return dr_json_add(l->list, dr_history_audit_json(a, &l->chosen->op), err);
    }
    add_audit_row(a, &l->chosen->op, l->table);
    return DR_OK;
}

enum dr_code dr_cli_audit(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = c->is_json ? json_array() : nullptr;
    DR_AUTO(free) struct dr_audit *page = dr_calloc(DR_PAGE, sizeof *page);
    struct dr_op op = {};
    struct dr_op_filter filter = {};
    DR_AUTO(cli_table) struct dr_cli_table table = {};
    dr_cli_table_init(&table, audit_columns, sizeof audit_columns / sizeof audit_columns[0]);
    int64_t after = 0;
    int64_t last = INT64_MAX;
    DR_TRY(dr_cli_read_filter(c, &filter, err));
    DR_TRY(c->word_count > 0 ? dr_cli_op(c, &op, err) : dr_cli_queue(c, true, err));
    DR_AUTO(audit_filter) struct dr_audit_filter chosen = {.queue = c->queue, .filter = &filter};
    struct audit_list l = {.chosen = &chosen, .list = list, .table = &table};
    if (filter.store != nullptr || filter.table != nullptr || filter.policy != nullptr) {
        dr_cli_catch_up_history(c);
    }
    if (op.id == 0 && (filter.from != 0 || filter.upto != 0)) {
        DR_TRY(dr_queue_audit_range(c->queue, filter.from, filter.upto, &after, &last, err));
    }
    for (uint32_t count = DR_PAGE; count == DR_PAGE && after < last;) {
        DR_TRY(dr_queue_audits(c->queue, op.id, after, page, DR_PAGE, &count, err));
        for (uint32_t i = 0; i < count; i++) {
            after = page[i].id;
            DR_TRY(list_audit(&l, &page[i], err));
        }
    }
    dr_cli_table_finish(&table);
    if (l.count == 0 && dr_history_is_filtered(&filter)) {
        dr_cli_say_no_match(c, &filter);
    }
    return list != nullptr ? dr_cli_put_json(json_incref(list), err) : DR_OK;
}

enum dr_code dr_cli_explain(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    DR_AUTO(str) struct dr_str out = {};
    json_t *j = nullptr;
    DR_TRY(dr_cli_op(c, &op, err));
    if (c->is_json) {
        DR_TRY(dr_explain_op_json(c->queue, &op, &j, err));
        return dr_cli_put_json(j, err);
    }
    DR_TRY(dr_explain_op(c->queue, &op, &out, err));
    dr_cli_put_text(&out);
    return DR_OK;
}
