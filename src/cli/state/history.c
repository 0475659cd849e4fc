/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a filter of operations from the options, and prints totals. Main thread, or that of a
 * client's connection. */
#include "cli/state/history.h"

#include <unistd.h>

#include "cli/output/output.h"
#include "engine/plan/columns.h"
#include "engine/queue/history.h"

constexpr int TERMINAL_LINES = 100;
constexpr int BACKLOG_MIN = 64;
constexpr int64_t PROGRESS_EVERY_MS = 2000;
constexpr size_t COUNT_BYTES = 32;

static const char *get_option(const void *arg, const char *name)
{
    const struct dr_cli *c = arg;
    return dr_option_find(c->command->options, name) != nullptr
               ? dr_args_text(c->args, name, nullptr)
               : nullptr;
}

enum dr_code dr_cli_read_filter(const struct dr_cli *c, struct dr_op_filter *out,
                                struct dr_err *err)
{
    return dr_history_read_filter(get_option, c, "--", dr_wall_now(), out, err) == DR_OK ? DR_OK
                                                                                         : DR_USAGE;
}

enum dr_code dr_cli_read_filter_or_op(const struct dr_cli *c, struct dr_op_filter *out,
                                      struct dr_err *err)
{
    DR_TRY(dr_cli_read_filter(c, out, err));
    return c->word_count > 0 && dr_history_is_filtered(out)
               ? dr_fail(err, DR_USAGE,
                         "drover %s takes either an operation, or options that choose operations",
                         c->command->name)
               : DR_OK;
}

/* Scripts read whole lists, so only a terminal gets a short one. */
uint64_t dr_cli_list_limit(const struct dr_cli *c)
{
    const bool is_for_person = c->served == nullptr && !c->is_json && isatty(STDOUT_FILENO) != 0;
    uint64_t limit = is_for_person ? TERMINAL_LINES : 0;
    if (dr_option_find(c->command->options, "limit") != nullptr) {
        limit = dr_args_u64(c->args, "limit", limit);
    }
    return limit == 0 ? UINT64_MAX : limit;
}

struct progress {
    const struct dr_cli *c;
    dr_mono_ms said_at; /* 0: not yet */
};

static void say_progress(void *arg, uint64_t done, uint64_t total)
{
    struct progress *p = arg;
    char done_text[COUNT_BYTES];
    char total_text[COUNT_BYTES];
    const dr_mono_ms now = dr_mono_now();
    const bool is_due = done == total || p->said_at == 0 || now - p->said_at >= PROGRESS_EVERY_MS;
    if (is_due && total > DR_ID_LIST_MAX) {
        dr_cli_say(p->c, "indexing the history, which is needed once: %s of %s operations",
                   dr_human_count(done, done_text, sizeof done_text),
                   dr_human_count(total, total_text, sizeof total_text));
        p->said_at = now;
    }
}

void dr_cli_catch_up_history(const struct dr_cli *c)
{
    const struct dr_op_range backlog = {DR_OPS_TO_SUMMARIZE, INT64_MAX, BACKLOG_MIN};
    struct progress progress = {.c = c};
    struct dr_catch_up all = {.max = INT64_MAX, .progress = say_progress, .arg = &progress};
    struct dr_id_list waiting;
    struct dr_err err = {};
    if (c->served != nullptr || c->queue == nullptr) { /* a daemon catches up by itself */
        return;
    }
    if (dr_queue_find_page(c->queue, backlog, &waiting, &err) != DR_OK ||
        waiting.count < BACKLOG_MIN) {
        return;
    }
    if (dr_history_catch_up(c->queue, &all, &err) != DR_OK) {
        dr_log_err(c->log, DR_LOG_INFO, "the history could not be indexed", &err);
    }
}

void dr_cli_say_no_match(const struct dr_cli *c, const struct dr_op_filter *f)
{
    struct dr_err why = {};
    uint64_t pruned = 0;
    (void)fflush(stdout);
    if (c->queue != nullptr && dr_history_check_names(c->queue, f, &why) == DR_NOT_FOUND) {
        dr_cli_warn("%s; drover status --totals lists the tables and stores", why.msg);
    } else if (c->queue != nullptr &&
               dr_history_pruned_items(c->queue, f, &pruned, &why) == DR_OK && pruned > 0) {
        dr_cli_say(c, "the cleanup has removed operations that matched; drover status --totals "
                      "still counts them");
    } else {
        dr_cli_say(c, "nothing matches");
    }
}

static bool fill_total(void *totals, uint64_t row, struct dr_str *cell)
{
    const json_t *sum = json_array_get(totals, row);
    dr_str_add(&cell[0], dr_json_get_string(sum, "table"));
    dr_str_add(&cell[1], dr_json_get_flag(sum, "estimated") ? "about " : "");
    dr_print_count(&cell[1], dr_json_get_count(sum, "items"));
    dr_str_add(&cell[2], dr_json_get_string(sum, "action"));
    dr_print_count(&cell[3], dr_json_get_count(sum, "put_back"));
    dr_print_count(&cell[4], dr_json_get_count(sum, "operations"));
    dr_str_add(&cell[5], dr_json_get_text_or(sum, "store_name", dr_json_get_string(sum, "store")));
    return true;
}

void dr_cli_print_totals(const json_t *totals)
{
    static const struct dr_column columns[] = {
        {.head = "TABLE"},
        {.head = "ITEMS", .is_number = true},
        {.head = "WERE"},
        {.head = "PUT BACK", .is_number = true},
        {.head = "OPERATIONS", .is_number = true, .drop_order = 1},
        {.head = "STORE"}};
    json_t *tables = json_object_get(totals, "tables");
    struct dr_str out = {};
    if (json_array_size(tables) > 0) {
        (void)dr_print_columns(columns, sizeof columns / sizeof columns[0], json_array_size(tables),
                               fill_total, tables, &out);
    }
    dr_cli_put_text(&out);
}

bool dr_cli_say_pruned(const struct dr_cli *c, const json_t *totals)
{
    bool has_pruned = false;
    DR_JSON_EACH (sum, json_object_get(totals, "tables")) {
        has_pruned = has_pruned || dr_json_get_integer(sum, "pruned_operations") > 0;
    }
    if (has_pruned) {
        (void)fflush(stdout);
        dr_cli_say(c, "the cleanup has removed older operations from this list; %s",
                   c->is_json ? "--totals still counts them" : "the totals still count them");
    }
    return has_pruned;
}

void dr_cli_warn_if_incomplete(const json_t *totals)
{
    const char *complete_from = dr_json_get_text(totals, "complete_from");
    if (complete_from != nullptr) {
        (void)fflush(stdout);
        dr_cli_warn("the totals may be incomplete until %.10s: an older drover removed operations "
                    "without keeping their sums",
                    complete_from);
    }
}
