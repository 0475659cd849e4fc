/* SPDX-License-Identifier: Apache-2.0 */
/* Copies the rows of a data folder into shared state, inside a job of the latter's committer. It
 * reads the tables and columns from the file, so a new column needs no change here. */
#include <string.h>

#include "base/words.h"
#include "engine/queue/db/queue_private.h"

constexpr int COLUMNS_MAX = 128;

#define OP(column) "CASE WHEN " column ">0 THEN " column "+?1 ELSE 0 END"
#define STEP(column) "CASE WHEN " column ">0 THEN " column "+?2 ELSE 0 END"

/* What is read instead of a column; NULL leaves it to the state. ?1 and ?2 are added to the numbers
 * of operations and steps, and ?3 is the folder's id. The first row that fits counts. */
static const struct {
    const char *table; /* NULL: any */
    const char *column, *expression;
} changes[] = {
    {"operations", "id", OP("id")},
    {"steps", "id", STEP("id")},
    {nullptr, "id", nullptr},
    {"operations", "summary_stamp", "0"}, /* terms and figures go by numbers, and are made again */
    {nullptr, "op_id", OP("op_id")},
    {nullptr, "source_op", OP("source_op")},
    {nullptr, "covered_by", OP("covered_by")},
    {nullptr, "parent_id", OP("parent_id")},
    {nullptr, "parent_step", STEP("parent_step")},
    {nullptr, "step_id", STEP("step_id")},
    {nullptr, "first_step", STEP("first_step")},
    {nullptr, "no_return_from", STEP("no_return_from")},
    {nullptr, "rollback_to", STEP("rollback_to")},
    {nullptr, "to_step", STEP("to_step")},
    {nullptr, "wait_for_id", STEP("wait_for_id")},
    {nullptr, "rollback_wait_for_id", STEP("rollback_wait_for_id")},
    {nullptr, "operation_group", "rtrim(operation_group, '0123456789') || (id+?1)"},
    /* Archives keep the ids and numbers under which they were written. */
    {nullptr, "origin_installation", "CASE origin_op WHEN 0 THEN ?3 ELSE origin_installation END"},
    {nullptr, "origin_op", "CASE WHEN origin_op=0 AND ?1>0 THEN id ELSE origin_op END"},
    {nullptr, "step_shift", "step_shift+?2"},
};

struct table_copy {
    const struct queue_copy *copy;
    const char *table;
    struct dr_str select, names, values;
    unsigned count;
};

static const char *expression_of(const char *table, const char *column)
{
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        if (strcmp(changes[i].column, column) == 0 &&
            (changes[i].table == nullptr || strcmp(changes[i].table, table) == 0)) {
            return changes[i].expression;
        }
    }
    return column;
}

static void take_column(struct queue_statement *st, void *arg)
{
    struct table_copy *t = arg;
    const char *column = dr_q_text(st, 0);
    const char *expression = expression_of(t->table, column);
    if (expression == nullptr || t->count == COLUMNS_MAX) {
        return;
    }
    const char *comma = t->count++ > 0 ? ", " : "";
    dr_str_addf(&t->select, "%s%s", comma, expression);
    dr_str_addf(&t->names, "%s\"%s\"", comma, column);
    if (strcmp(column, "idempotency_key") == 0) { /* the state's own operation keeps its key */
        dr_str_addf(&t->values,
                    "%s(SELECT $%u::text WHERE NOT EXISTS(SELECT 1 FROM %s.operations"
                    " WHERE idempotency_key=$%u::text))",
                    comma, t->count, t->copy->to->schema, t->count);
    } else {
        dr_str_addf(&t->values, "%s$%u", comma, t->count);
    }
}

/* Points *v at `text` if anything is replaced. */
static void replace(const json_t *replacements, struct dr_value *v, struct dr_str *text)
{
    DR_JSON_MEMBERS (key, value, replacements) {
        const char *rest = v->data;
        if (strstr(rest, key) == nullptr) {
            continue;
        }
        struct dr_str changed = {};
        for (const char *at; (at = strstr(rest, key)) != nullptr; rest = at + strlen(key)) {
            dr_str_addf(&changed, "%.*s%s", (int)(at - rest), rest, json_string_value(value));
        }
        dr_str_add(&changed, rest);
        dr_str_fini(text);
        *text = changed;
        v->data = dr_str_text(text);
        v->len = text->len;
    }
}

static enum dr_code copy_row(const struct table_copy *t, struct queue_statement *row,
                             struct queue_statement *insert, struct dr_err *err)
{
    struct dr_value value[COLUMNS_MAX];
    struct dr_str text[COLUMNS_MAX];
    for (unsigned i = 0; i < t->count; i++) {
        value[i] = dr_q_column(row, (int)i);
        dr_str_init(&text[i]);
        if (value[i].type == DR_V_TEXT && value[i].data != nullptr) {
            replace(t->copy->replacements, &value[i], &text[i]);
        }
    }
    enum dr_code rc = dr_q_postgres.run(insert, value, t->count, nullptr, err);
    for (unsigned i = 0; i < t->count; i++) {
        dr_str_fini(&text[i]);
    }
    return rc;
}

static enum dr_code copy_rows(const struct table_copy *t, struct queue_statement *select,
                              struct queue_statement *insert, struct dr_err *err)
{
    const struct queue_copy *copy = t->copy;
    const struct dr_value params[] = {{.type = DR_V_INT, .i = copy->op_shift},
                                      {.type = DR_V_INT, .i = copy->step_shift},
                                      {.type = DR_V_TEXT, .data = copy->from->installation}};
    bool has_row = false;
    enum dr_code rc = dr_q_sqlite.start(select, params, sizeof params / sizeof params[0], err);
    while (rc == DR_OK && (rc = dr_q_step(select, &has_row, err)) == DR_OK && has_row) {
        rc = copy_row(t, select, insert, err);
    }
    dr_q_sqlite.finalize(select);
    return rc;
}

static enum dr_code copy_table(const struct queue_copy *copy, const char *table, struct dr_err *err)
{
    struct table_copy t = {.copy = copy, .table = table};
    struct queue_statement select = {.conn = &copy->from->r};
    struct queue_statement insert = {.conn = &copy->to->w};
    const bool is_shared_by_name = /* the state's own row stays */
        dr_is_listed(table, "policies policy_facts tier_places tier_tables");
    enum dr_code rc = dr_q_each(select.conn, take_column, &t, err,
                                "SELECT name FROM pragma_table_info(?)", "s", table);
    /* Steps outlast their operation for a while when it is removed. */
    select.text =
        dr_asprintf("SELECT %s FROM %s WHERE ?3<>''%s", dr_str_text(&t.select), table,
                    strcmp(table, "steps") == 0 ? " AND op_id IN (SELECT id FROM operations)" : "");
    insert.text = dr_asprintf("INSERT INTO %s.%s(%s) VALUES(%s)%s", copy->to->schema, table,
                              dr_str_text(&t.names), dr_str_text(&t.values),
                              is_shared_by_name ? " ON CONFLICT DO NOTHING" : "");
    if (rc == DR_OK) {
        rc = copy_rows(&t, &select, &insert, err);
    }
    dr_free(select.text);
    dr_free(insert.text);
    dr_str_fini(&t.select);
    dr_str_fini(&t.names);
    dr_str_fini(&t.values);
    return rc;
}

static void take_name(struct queue_statement *st, void *arg)
{
    dr_copy_text(arg, DR_NAME_BYTES, dr_q_text(st, 0));
}

enum dr_code dr_q_copy_rows(const struct queue_copy *copy, struct dr_err *err)
{
    static const char next[] =
        "SELECT min(name) FROM sqlite_master WHERE type='table' AND name>? AND name NOT GLOB"
        " 'sqlite_*' AND name NOT IN ('installation', 'heartbeats', 'removals', 'migration',"
        " 'terms', 'term_blocks', 'op_figures', 'pruned_numbers')";
    char table[DR_NAME_BYTES] = "";
    for (;;) {
        char after[DR_NAME_BYTES];
        memcpy(after, table, sizeof after);
        DR_TRY(dr_q_each(&copy->from->r, take_name, table, err, next, "s", after));
        if (table[0] != '\0') {
            DR_TRY(copy_table(copy, table, err));
        }
        if (table[0] == '\0') {
            return DR_OK;
        }
    }
}
