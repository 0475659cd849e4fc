/* SPDX-License-Identifier: Apache-2.0 */
/* The command watch, and the table of operations that it shares with status. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/json_build.h"
#include "cli/commands/steer/steer.h"
#include "cli/dispatch/dispatch.h"
#include "cli/invocation/served.h"
#include "cli/output/output.h"
#include "cli/state/history.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/operation/parts.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"

constexpr int64_t LOOK_MS = 1000;
constexpr int64_t PLAIN_TABLE_MS = 5000;
constexpr size_t FLUSH_BYTES = 256 * 1024;

enum dr_code dr_cli_conclude_watch(struct dr_cli *c, int64_t op_id, int *exit_out,
                                   struct dr_err *err)
{
    struct dr_op op;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(c->queue, op_id, &op, err));
    return dr_cli_conclude(c, op_id, op.desired_state == DR_DESIRED_ROLLBACK, exit_out, err);
}

static enum dr_code watch_one(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    bool is_ended = false;
    if (c->server != nullptr) {
        return dr_cli_forward(c, nullptr, exit_out, err);
    }
    DR_TRY(dr_cli_op(c, &op, err));
    if (c->served != nullptr) {
        c->served->follow_id = op.id;
        return DR_OK;
    }
    DR_TRY(dr_cli_follow(c, op.id, false, &is_ended, err));
    return dr_cli_conclude_watch(c, op.id, exit_out, err);
}

struct table {
    struct dr_queue *queue;
    struct dr_str text; /* JSON that is not printed yet */
    struct dr_cli_table rows;
    bool is_json;
    uint64_t count, limit;
    int64_t last_id; /* of the last one that is listed */
};

static int add_indented(const char *text, size_t bytes, void *out)
{
    dr_str_addn(out, text, bytes);
    if (bytes == 1 && text[0] == '\n') {
        dr_str_add(out, "  ");
    }
    return 0;
}

/* JSON becomes text at once, since a tree of all operations would be many times as large. */
static enum dr_code add_json(struct table *t, const struct dr_history_walk *w,
                             const struct dr_op *op, struct dr_err *err)
{
    const json_t *details = nullptr;
    DR_TRY(dr_history_details(w->page, op->id, &details, err));
    DR_AUTO(json) json_t *one = dr_show_listed_op_json(t->queue, op, details);
    if (dr_history_is_filtered(w->filter)) {
        DR_AUTO(json) json_t *tables = nullptr;
        DR_TRY(dr_history_tables(w->page, op, &tables, err));
        dr_json_put(&one, "tables", json_incref(tables));
    }
    dr_str_add(&t->text, t->count == 0 ? "[\n  " : ",\n  ");
    const int bad = json_dump_callback(one, add_indented, &t->text, JSON_INDENT(2));
    return bad != 0 ? dr_fail_text(err) : DR_OK;
}

static void flush_table(struct table *t)
{
    dr_cli_write(dr_str_text(&t->text), stdout);
    dr_str_clear(&t->text);
}

/* Ends the walk at the first operation beyond the limit. */
static enum dr_code add_to_table(struct dr_history_walk *w, const struct dr_op *op,
                                 struct dr_err *err)
{
    struct table *t = w->arg;
    if (!t->is_json && dr_part_is_folded(op) && !dr_history_is_filtered(w->filter)) {
        return DR_OK;
    }
    w->is_over = t->count == t->limit;
    if (w->is_over) {
        return DR_OK;
    }
    if (t->is_json) {
        DR_TRY(add_json(t, w, op, err));
    } else {
        dr_show_op_cells(t->queue, op, t->rows.cell);
        dr_cli_table_end_row(&t->rows);
    }
    t->count++;
    t->last_id = op->id;
    if (t->text.len >= FLUSH_BYTES) {
        flush_table(t);
    }
    return DR_OK;
}

static void dr_auto_table(struct table *t)
{
    dr_str_fini(&t->text);
    dr_auto_cli_table(&t->rows);
}

struct listed {
    uint64_t count;
    int64_t cut_at; /* the last id of a list that its limit has cut short, or 0 */
};

static enum dr_code print_list(struct dr_cli *c, const struct dr_op_filter *filter,
                               struct listed *out, struct dr_err *err)
{
    DR_AUTO(table)
    struct table t = {.queue = c->queue, .is_json = c->is_json, .limit = dr_cli_list_limit(c)};
    struct dr_history_walk walk = {.filter = filter, .each = add_to_table, .arg = &t};
    dr_cli_table_init(&t.rows, dr_show_op_columns, DR_SHOW_OP_COLUMNS);
    DR_TRY(dr_history_each(c->queue, &walk, err));
    if (t.is_json) {
        dr_str_add(&t.text, t.count == 0 ? "[]\n" : "\n]\n");
        flush_table(&t);
    } else {
        dr_cli_table_finish(&t.rows);
    }
    *out = (struct listed){t.count, walk.is_over ? t.last_id : 0};
    return DR_OK;
}

static enum dr_code print_only_totals(struct dr_cli *c, const struct dr_op_filter *filter,
                                      struct dr_err *err)
{
    DR_AUTO(json) json_t *totals = nullptr;
    DR_TRY(dr_history_totals(c->queue, filter, 0, &totals, err));
    if (c->is_json) {
        DR_TRY(dr_cli_put_json(json_incref(totals), err));
    } else {
        dr_cli_print_totals(totals);
    }
    if (dr_json_get_length(totals, "tables") == 0) {
        dr_cli_say_no_match(c, filter);
    }
    dr_cli_warn_if_incomplete(totals);
    return DR_OK;
}

/* What follows the list of a filter. */
static enum dr_code conclude_list(struct dr_cli *c, const struct dr_op_filter *filter,
                                  const struct listed *listed, struct dr_err *err)
{
    DR_AUTO(json) json_t *totals = nullptr;
    /* Beside JSON, the totals only tell what the list lacks, so a search need not be repeated. */
    const int64_t search_from = c->is_json ? INT64_MAX : listed->cut_at;
    DR_TRY(dr_history_totals(c->queue, filter, search_from, &totals, err));
    if (!c->is_json) {
        dr_cli_print_totals(totals);
    }
    if (!c->is_json && filter->search != nullptr && listed->cut_at != 0) {
        (void)fflush(stdout);
        dr_cli_say(c, "the totals cover only these matches; --totals counts all");
    }
    if (!dr_cli_say_pruned(c, totals) && listed->count == 0) {
        dr_cli_say_no_match(c, filter);
    }
    dr_cli_warn_if_incomplete(totals);
    return DR_OK;
}

enum dr_code dr_cli_print_ops(struct dr_cli *c, struct dr_err *err)
{
    struct dr_op_filter filter;
    struct listed listed;
    DR_TRY(dr_cli_read_filter(c, &filter, err));
    dr_cli_catch_up_history(c);
    if (dr_args_has(c->args, "totals")) {
        return print_only_totals(c, &filter, err);
    }
    DR_TRY(print_list(c, &filter, &listed, err));
    if (listed.cut_at != 0) {
        (void)fflush(stdout);
        dr_cli_say(c,
                   "these are the newest %llu; --limit 0 lists all, and --status open those that "
                   "have not ended",
                   (unsigned long long)listed.count);
    }
    return dr_history_is_filtered(&filter) ? conclude_list(c, &filter, &listed, err) : DR_OK;
}

static enum dr_code note_if_moving(void *is_moving, const struct dr_op *op, struct dr_err *err)
{
    *(bool *)is_moving |= !dr_op_status_is_resting(op->status);
    return DR_OK;
}

/* Asks before it prints, so that the last table shows the end. */
static enum dr_code print_watched(struct dr_cli *c, bool *is_moving_out, struct dr_err *err)
{
    struct listed listed;
    *is_moving_out = false;
    DR_TRY(dr_each_unsettled_op(c->queue, note_if_moving, is_moving_out, err));
    return print_list(c, &(struct dr_op_filter){}, &listed, err);
}

/* Takes what the command would print, here or at the daemon. */
static enum dr_code read_table(struct dr_cli *c, struct dr_str *out, bool *is_moving_out,
                               int *exit_out, struct dr_err *err)
{
    char *text = nullptr;
    size_t bytes = 0;
    FILE *stream = open_memstream(&text, &bytes);
    if (stream == nullptr) {
        dr_mem_exit();
    }
    dr_cli_redirect(stream, nullptr);
    const enum dr_code rc = c->server != nullptr ? dr_cli_forward(c, is_moving_out, exit_out, err)
                                                 : print_watched(c, is_moving_out, err);
    dr_cli_redirect(nullptr, nullptr);
    (void)fclose(stream);
    dr_str_addn(out, text, bytes);
    free(text);
    return rc;
}

/* The line's words with one space between them, as a table's columns may have moved. */
static void add_words(const char *line, size_t bytes, struct dr_str *out)
{
    for (size_t i = strspn(line, " "); i < bytes; i++) {
        if (line[i] != ' ' || line[i + 1] != ' ') {
            dr_str_addc(out, line[i]);
        }
    }
}

/* Prints the lines that the last table lacked, whose words are in `seen`, and replaces those. Both
 * tables list the operations in the same order. */
static void put_new_lines(const char *table, struct dr_str *seen)
{
    struct dr_str words = {};
    const char *before = dr_str_text(seen);
    const char *end = before + seen->len;
    for (size_t bytes = 0; *table != '\0'; table += bytes) {
        const size_t from = words.len;
        bytes = strcspn(table, "\n");
        bytes += table[bytes] == '\n';
        add_words(table, bytes, &words);
        const char *same =
            memmem(before, (size_t)(end - before), dr_str_text(&words) + from, words.len - from);
        if (same == nullptr) {
            (void)fwrite(table, 1, bytes, stdout);
        } else {
            before = same + (words.len - from);
        }
    }
    dr_str_fini(seen);
    *seen = words;
}

static enum dr_code watch_all(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str before = {};
    bool is_moving = true;
    const bool is_terminal = isatty(STDOUT_FILENO) != 0 && !c->is_json;
    if (c->served != nullptr) {
        return print_watched(c, &c->served->is_moving, err);
    }
    DR_TRY(c->server != nullptr ? DR_OK : dr_cli_queue(c, true, err));
    for (;;) {
        DR_AUTO(str) struct dr_str table = {};
        dr_cli_choose_line_width(); /* the window may have been resized */
        DR_TRY(read_table(c, &table, &is_moving, exit_out, err));
        if (!is_terminal && !c->is_json) {
            put_new_lines(dr_str_text(&table), &before);
        } else if (c->is_json || strcmp(dr_str_text(&table), dr_str_text(&before)) != 0) {
            (void)fputs(is_terminal ? "\033[H\033[J" : "", stdout);
            dr_cli_write(dr_str_text(&table), stdout);
            dr_str_clear(&before);
            dr_str_add(&before, dr_str_text(&table));
        }
        (void)fflush(stdout);
        if (!is_moving || ferror(stdout) != 0) {
            return DR_OK;
        }
        (void)dr_wait_ms(is_terminal ? LOOK_MS : PLAIN_TABLE_MS, nullptr, nullptr);
    }
}

enum dr_code dr_cli_watch(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return c->word_count > 0 ? watch_one(c, exit_out, err) : watch_all(c, exit_out, err);
}
