/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the preview of a rollback for a terminal. Pure. */
#include <string.h>

#include "base/shell.h"
#include "engine/plan/columns.h"
#include "engine/plan/warnings.h"
#include "engine/rollback/rollback.h"
#include "engine/undo/conflicts.h"

constexpr int ROWS_SHOWN = 20;
constexpr size_t COUNT_BYTES = 32;

/* Options are written so that they can be pasted into a shell. `value` may be NULL. */
static void add_option(struct dr_str *line, const json_t *d, const char *option, const char *value)
{
    const char *column = dr_json_get_string(d, "column");
    DR_AUTO(str) struct dr_str word = {};
    dr_str_addf(&word, "%s%s%s", dr_json_get_string(d, "table"), column[0] == '\0' ? "" : ".",
                column);
    if (value != nullptr) {
        dr_str_addf(&word, "=%s", value);
    }
    dr_str_addf(line, "%s ", option);
    dr_shell_add_word(line, dr_str_text(&word));
}

static void describe_column(const json_t *d, const char *kind, bool is_settled, struct dr_str *line)
{
    dr_str_addf(line, "column %s ", dr_json_get_string(d, "column"));
    if (strcmp(kind, "column_renamed") == 0) {
        dr_str_addf(line, "goes into %s", dr_json_get_string(d, "to"));
    } else if (strcmp(kind, "column_retyped") == 0) {
        dr_str_addf(line, "was %s and is %s now; a value that a plain ALTER TABLE changes needs ",
                    dr_json_get_string(d, "from"), dr_json_get_string(d, "to"));
        add_option(line, d, "--convert-column", nullptr);
    } else if (strcmp(kind, "column_added") == 0 && json_is_string(json_object_get(d, "from"))) {
        const char *quote = strcmp(dr_json_get_string(d, "from"), "NULL") == 0 ? "" : "'";
        dr_str_addf(line, "is new, and gets %s%s%s like the rows that were there when it was added",
                    quote, dr_json_get_string(d, "from"), quote);
    } else if (strcmp(kind, "column_added") == 0 && is_settled) {
        dr_str_add(line, "is new, and gets its value from its default, a trigger or --fill-column");
    } else if (strcmp(kind, "column_added") == 0) {
        dr_str_add(line, "is new and has no default; the rows need ");
        add_option(line, d, "--fill-column", "VALUE");
    } else if (is_settled) {
        dr_str_add(line, "is left out");
    } else {
        const char *to = dr_json_get_string(d, "to"); /* its own name if a new column has that */
        const bool is_replaced = strcmp(to, dr_json_get_string(d, "column")) == 0;
        dr_str_addf(line, "%s%s; the rows need ",
                    is_replaced     ? "was replaced by a new column "
                    : to[0] != '\0' ? "was renamed to "
                                    : "is gone",
                    to);
        add_option(line, d, "--rename-column", is_replaced || to[0] == '\0' ? "NEW" : to);
        dr_str_add(line, " or ");
        add_option(line, d, "--drop-column", nullptr);
    }
}

static void describe(const json_t *d, bool is_settled, struct dr_str *line)
{
    const char *kind = dr_json_get_string(d, "kind");
    dr_str_addf(line, "%s: ", dr_json_get_string(d, "table"));
    if (strcmp(kind, "table_missing") == 0) {
        dr_str_add(line, "is gone; create it again, or give ");
        add_option(line, d, "--rename-table", "NEW");
    } else if (json_object_get(d, "accept") != nullptr) {
        dr_str_addf(line, "%s. The rows need --accept ", dr_json_get_string(d, "message"));
        dr_shell_add_word(line, dr_json_get_string(d, "accept"));
    } else if (strcmp(kind, "table_renamed") == 0) {
        dr_str_addf(line, "goes into %s", dr_json_get_string(d, "to"));
    } else if (strcmp(kind, "trigger_effects") == 0) {
        dr_str_addf(line,
                    "its triggers write to %s; that may not end as it was before, so "
                    "check it afterwards",
                    dr_json_get_string(d, "to"));
    } else if (strcmp(kind, "table_triggers") == 0) {
        dr_str_addf(line, "these triggers will fire: %s", dr_json_get_string(d, "to"));
    } else {
        describe_column(d, kind, is_settled, line);
    }
}

void dr_rollback_print_differences(const json_t *preview, bool with_settled, struct dr_str *out)
{
    const json_t *list = json_object_get(preview, "differences");
    DR_AUTO(str) struct dr_str line = {};
    DR_JSON_EACH (d, list) {
        bool is_settled = dr_json_get_flag(d, "settled");
        if (json_object_get(d, "warning") != nullptr) {
            dr_str_add(out, "warning: ");
            dr_print_cell(out, dr_json_get_string(d, "warning"), 0, false);
            dr_str_addc(out, '\n');
        } else if (with_settled || !is_settled) {
            dr_str_clear(&line);
            describe(d, is_settled, &line);
            dr_str_add(out, "changed:   ");
            dr_print_cell(out, dr_str_text(&line), 0, false);
            dr_str_addc(out, '\n');
        }
    }
}

static const char *count_of(const json_t *object, const char *key, char buf[COUNT_BYTES])
{
    return dr_human_count(dr_json_get_count(object, key), buf, COUNT_BYTES);
}

/* JSON keeps the name from the time when only masks had this cause. */
static const char *word_for(const char *cause)
{
    return strcmp(cause, dr_reject_cause_name(DR_REJECT_MASK_CHANGED)) == 0 ? "overwritten" : cause;
}

void dr_rollback_print_counts(const json_t *preview, struct dr_str *out)
{
    char a[COUNT_BYTES];
    char b[COUNT_BYTES];
    const json_t *items = json_object_get(preview, "items");
    const json_t *causes = json_object_get(preview, "causes");
    const char *separator = "causes:    ";
    dr_str_addf(out, "restored:  %s, of which %s are missing now\n", count_of(items, "undone", a),
                count_of(items, "missing", b));
    static const struct {
        const char *key, *label;
    } lines[] = {
        {"conflicts", "conflicts: "}, {"misfits", "rejected:  "}, {"damaged", "damaged:   "}};
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        if (dr_json_get_integer(items, lines[i].key) > 0) {
            dr_str_addf(out, "%s%s\n", lines[i].label, count_of(items, lines[i].key, a));
        }
    }
    if (dr_json_get_integer(items, "left_out") > 0) {
        dr_str_addf(out, "left out:  %s of erased people\n", count_of(items, "left_out", a));
    }
    DR_JSON_MEMBERS (cause, count, causes) {
        dr_str_addf(out, "%s%s %s", separator, count_of(causes, cause, a), word_for(cause));
        separator = ", ";
    }
    if (json_object_size(causes) > 0) {
        dr_str_addc(out, '\n');
        dr_conflicts_print_rows(json_object_get(preview, "not_restored"), ROWS_SHOWN, out);
    }
}

void dr_rollback_print_later(const json_t *causes, int64_t op_id, struct dr_str *out)
{
    char count[COUNT_BYTES];
    const json_int_t items =
        dr_json_get_integer(causes, dr_reject_cause_name(DR_REJECT_LATER)) +
        dr_json_get_integer(causes, dr_reject_cause_name(DR_REJECT_LATER_UNKNOWN));
    if (items > 0) {
        dr_str_addf(out,
                    "%s item%s left alone, because a later operation has or may have deleted "
                    "or changed them; to put them back too: drover rollback %lld --undo-later\n",
                    dr_human_count((uint64_t)items, count, sizeof count),
                    items == 1 ? " was" : "s were", (long long)op_id);
    }
}

void dr_rollback_print_preview(const json_t *preview, struct dr_str *out)
{
    char steps[COUNT_BYTES];
    dr_str_addf(out, "dry run of the rollback of operation %lld; nothing was written\n",
                dr_json_get_integer(preview, "operation"));
    dr_rollback_print_differences(preview, true, out);
    dr_plan_print_warnings(preview, DR_WARNINGS_ALL, "", out);
    dr_str_addf(out, "steps:     %s to undo\n", count_of(preview, "steps", steps));
    dr_rollback_print_counts(preview, out);
    dr_rollback_print_later(json_object_get(preview, "causes"),
                            dr_json_get_integer(preview, "operation"), out);
    dr_conflicts_print_held(json_object_get(preview, "legal_holds"), false, out);
}
