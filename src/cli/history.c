/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a filter of operations from the options, and prints totals. Main thread, or that of a
 * client's connection. */
#include "cli/history.h"

#include "engine/plan/columns.h"

static const char *get_option(const void *arg, const char *name)
{
    const struct dr_cli *c = arg;
    return dr_option_find(c->command->options, name) != NULL ? dr_args_text(c->args, name, NULL)
                                                             : NULL;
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

void dr_cli_say_no_match(const struct dr_cli *c, const struct dr_op_filter *f)
{
    struct dr_err why = {0};
    (void)fflush(stdout);
    if (c->queue != NULL && dr_history_check_names(c->queue, f, &why) == DR_NOT_FOUND) {
        dr_cli_warn("%s; drover status --since 1y lists the names", why.msg);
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

enum dr_code dr_cli_print_totals(struct dr_cli *c, const struct dr_op_filter *f, struct dr_err *err)
{
    static const struct dr_column columns[] = {{"TABLE", false, 0},     {"ITEMS", true, 0},
                                               {"WERE", false, 0},      {"PUT BACK", true, 0},
                                               {"OPERATIONS", true, 0}, {"STORE", false, 0}};
    DR_AUTO(json) json_t *totals = NULL;
    struct dr_str out = {0};
    DR_TRY(dr_history_totals(c->queue, f, &totals, err));
    if (json_array_size(totals) > 0) {
        (void)dr_print_columns(columns, sizeof columns / sizeof columns[0], json_array_size(totals),
                               fill_total, totals, &out);
    }
    dr_cli_put_text(&out);
    return DR_OK;
}
