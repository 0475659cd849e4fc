/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the assignments of an update. Each value is put in parentheses, which a checked expression
 * cannot leave, so no text can add a clause to the statement. Planning thread. */
#include "sql/select/assign.h"

#include "base/array.h"
#include "base/json_build.h"
#include "base/words.h"
#include "sql/db/script.h"
#include "sql/rows/update.h"
#include "sql/select/select_private.h"
#include "sql/text/sqlscan.h"

/* A default is spelled out if it reads the clock, and for SQLite, which lacks the word. */
static const char *spell_default(const struct dr_sql_set *s, const char *column)
{
    static const char clocks[] = DR_SQL_CLOCKS " " DR_SQL_DAYTIME_CLOCKS " " DR_SQL_EPOCH_CLOCKS;
    const struct dr_sql_reading own = {.dialect = s->dialect, .quotes_enclose_names = true};
    const struct dr_sql_column *c = s->table == NULL ? NULL : dr_sql_table_column(s->table, column);
    const char *sql = c != NULL && c->default_sql != NULL ? c->default_sql : "NULL";
    /* MySQL lists a text without its quotes. */
    const bool is_text = c != NULL && c->logical == DR_LOGICAL_TEXT && strstr(sql, "()") == NULL;
    const bool is_clock = !is_text && dr_sql_scan_find(s->dialect, sql, clocks) != NULL;
    return (is_clock || s->dialect == DR_SQL_SQLITE) &&
                   dr_sql_translate(&own, "", sql, s->arena, &sql, NULL) == DR_OK
               ? sql
               : "DEFAULT";
}

static void note_value(struct dr_sql_set *s, const char *column, const char *value, bool is_whole)
{
    bool reads_earlier = false; /* MariaDB gives such a value the new ones */
    for (void *at = json_object_iter(s->columns); at; at = json_object_iter_next(s->columns, at)) {
        reads_earlier |= dr_sql_has_name(value, json_object_iter_key(at));
    }
    s->builds_up |= dr_sql_has_name(value, column) || reads_earlier;
    is_whole &= strcmp(value, "DEFAULT") != 0 && !(reads_earlier && s->dialect == DR_SQL_MARIADB);
    (void)json_object_set_new(s->columns, column, is_whole ? json_string(value) : json_null());
}

static void add_assignment(struct dr_sql_set *s, struct dr_sql_assignment a)
{
    DR_ARRAY_GROW_IN(s->arena, s->at, s->count, s->room);
    s->at[s->count++] = a;
}

/* The text of all assignments, with `kept` for each value that is kept. */
static const char *join_assignments(const struct dr_sql_set *s, const char *kept)
{
    DR_AUTO(str) struct dr_str text = {0};
    for (size_t i = 0; i < s->count; i++) {
        dr_str_addf(&text, "%s%s = %s", i > 0 ? ", " : "", s->at[i].target,
                    s->at[i].is_kept ? kept : s->at[i].value);
    }
    return dr_arena_strdup(s->arena, dr_str_text(&text));
}

/* Reads "a = 1" or "(a, b) = (...)". A column may be a[1] or a.field, or in MariaDB table.a. */
static void read_assignment(struct dr_sql_set *s, const struct dr_syntax *syntax,
                            const struct dr_node *n)
{
    const struct dr_node *value = n->last;
    const bool is_default =
        value->upto == value->from + 1 && dr_syntax_is(syntax, value->from, "default");
    struct dr_sql_assignment a = {
        .target = dr_syntax_text(syntax, n->from, value->from - 1),
        .value =
            dr_arena_printf(s->arena, "(%s)", dr_syntax_text(syntax, value->from, value->upto))};
    a.is_kept = dr_starts_with(a.value, "(" DR_SQL_KEPT_VALUE);
    for (const struct dr_node *target = n->first; target != value; target = target->next) {
        const char *column = dr_syntax_name(syntax, target->name);
        const struct dr_sql_column *c = s->db ? dr_sql_table_column(s->table, column) : NULL;
        if (is_default) {
            a.value = spell_default(s, column);
        }
        if (c != NULL && s->dialect == DR_SQL_SQLITE && c->logical != DR_LOGICAL_INTEGER &&
            c->logical != DR_LOGICAL_FLOAT && strcasecmp(a.value, "(now())") == 0) {
            a.value = "CURRENT_TIMESTAMP"; /* SQLite's name for it */
        }
        column = c != NULL ? c->name : column;
        a.column = a.column != NULL ? a.column : column;
        const bool is_whole = s->dialect == DR_SQL_MARIADB || value->from == n->from + 2;
        note_value(s, column, a.value, is_whole && !a.is_kept);
    }
    add_assignment(s, a);
}

enum dr_code dr_sql_set_read(struct dr_sql_set *s, const json_t *list, struct dr_err *err)
{
    const bool has_settings = s->db != NULL && s->dialect != DR_SQL_SQLITE;
    struct dr_sql_reading reading;
    DR_TRY(selection_read_set_settings(s->db, s->dialect, s->arena, &reading, err));
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *text = json_string_value(json_array_get(list, i));
        struct dr_syntax syntax;
        DR_TRY(has_settings
                   ? dr_sql_translate(&reading, "set", text, s->arena, &text, err)
                   : dr_sql_translate_loosely(s->dialect, "set", text, s->arena, &text, err));
        if (dr_syntax_read_assignments(s->dialect, text, s->arena, &syntax, err) != DR_OK) {
            dr_wrap(err, "set");
            return DR_INPUT;
        }
        DR_NODE_CHILDREN (n, syntax.root) {
            if (n->kind == DR_NODE_ASSIGNMENT) {
                read_assignment(s, &syntax, n);
            } else if (n->from < n->upto || n->next != NULL || n == syntax.root->first) {
                return dr_fail(err, DR_INPUT, /* but a comma at the end does no harm */
                               "set: expected COLUMN = EXPRESSION, found \"%.80s\"; for a whole "
                               "statement, use drover sql run",
                               dr_syntax_text(&syntax, n->from, syntax.count));
            }
        }
    }
    s->text = join_assignments(s, "drover_kept");
    return DR_OK;
}

struct dr_masks dr_sql_set_masks(const struct dr_sql_set *s)
{
    struct dr_masks m = {0,
                         dr_arena_alloc(s->arena, json_object_size(s->columns) * sizeof *m.mask)};
    DR_JSON_MEMBERS (name, value, s->columns) {
        m.mask[m.count++] =
            (struct dr_mask){dr_arena_strdup(s->arena, name), DR_MASK_COMPUTED, .text = ""};
    }
    return m;
}

/* ---- values that depend on the batches ---- */

enum dr_code dr_sql_set_judge(const struct dr_sql_set *s, const char *mask, const char **why_out,
                              struct dr_err *err)
{
    return selection_judge_values(s, s->text, mask, why_out, err);
}

/* Appends a kept assignment for each column of `a`. */
static enum dr_code add_kept(struct dr_sql_set *s, struct dr_sql_assignment a, struct dr_err *err)
{
    struct dr_syntax syntax;
    const char *text = dr_arena_printf(s->arena, "%s = %s", a.target, a.value);
    DR_TRY(dr_syntax_read_assignments(s->dialect, text, s->arena, &syntax, err));
    const struct dr_node *n = syntax.root->first;
    for (size_t i = 0; s->dialect == DR_SQL_MARIADB && i < s->count; i++) {
        if (dr_sql_may_read_column(&syntax, n->last, NULL, s->table->name, s->at[i].column)) {
            return dr_fail(err, DR_REFUSED,
                           "set: %s is computed once, so it cannot read the new value of %s; use "
                           "two updates",
                           a.column, s->at[i].column);
        }
    }
    size_t k = 0;
    for (const struct dr_node *target = n->first; target != n->last; target = target->next, k++) {
        const struct dr_node *value = dr_sql_value_for(&syntax, n, k);
        a.target = dr_syntax_text(&syntax, target->from, target->upto);
        a.column = dr_syntax_name(&syntax, target->name);
        a.value =
            dr_sql_single_value(&syntax, n, k, dr_syntax_text(&syntax, value->from, value->upto));
        a.value =
            dr_sql_keep_value(&syntax, value, dr_sql_table_column(s->table, a.column), a.value);
        a.is_kept = true;
        add_assignment(s, a);
    }
    return DR_OK;
}

enum dr_code dr_sql_set_keep(struct dr_sql_set *s, const char *mask, struct dr_err *err)
{
    const struct dr_sql_set given = *s;
    s->at = NULL;
    s->count = s->room = 0;
    for (size_t i = 0; i < given.count; i++) {
        const char *why = NULL;
        DR_TRY(selection_judge_values(s, given.at[i].value, mask, &why, err));
        if (why == NULL) {
            add_assignment(s, given.at[i]);
        } else {
            DR_TRY(add_kept(s, given.at[i], err));
        }
    }
    s->text = join_assignments(s, "drover_kept");
    return DR_OK;
}

/* ---- the moment ---- */

/* EXPLAIN checks names, types and then privileges, and runs no trigger. */
static enum dr_code explain(const struct dr_sql_set *s, const char *text, struct dr_err *err)
{
    struct dr_err why = {0};
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, NULL, &why);
    x.is_verbatim = true;
    (void)dr_sql_number(&x, "EXPLAIN UPDATE %s SET %s", s->table->quoted, text);
    (void)dr_sql_ignore_error(&x, DR_READONLY); /* the run waits for that */
    return x.rc == DR_OK ? DR_OK
                         : dr_fail(err, x.rc == DR_NOT_FOUND ? DR_INPUT : x.rc, "set: %s", why.msg);
}

struct fixing_value {
    const struct dr_sql_set *set;
    const char *target;
};

static enum dr_code accepts(void *arg, const char *value, bool *out, struct dr_err *err)
{
    const struct fixing_value *f = arg;
    DR_AUTO(free) char *text = dr_asprintf("%s = %s", f->target, value);
    const enum dr_code rc = explain(f->set, text, err);
    *out = rc == DR_OK || rc == DR_DENIED;
    return *out || rc == DR_INPUT ? DR_OK : rc;
}

enum dr_code dr_sql_set_fix(struct dr_sql_set *s, const json_t *moment, struct dr_err *err)
{
    struct fixing_value f = {s, NULL};
    struct dr_sql_clock clock = {.dialect = s->dialect, .accepts = accepts, .arg = &f};
    DR_TRY(selection_read_clock(moment, &clock, err));
    for (size_t i = 0; i < s->count; i++) {
        f.target = s->at[i].target;
        DR_TRY(dr_sql_clock_fix(&clock, s->at[i].value, s->arena, &s->at[i].value, err));
    }
    s->text = join_assignments(s, "drover_kept");
    return explain(s, join_assignments(s, "NULL"), err);
}

enum dr_code selection_read_clock(const json_t *moment, struct dr_sql_clock *clock,
                                  struct dr_err *err)
{
    const char *offset = strrchr(dr_json_get_string(moment, "local"), ' ');
    clock->zone = dr_json_get_text(moment, "timezone");
    clock->at_us = dr_json_get_integer(moment, "at_us");
    if (offset == NULL || !dr_parse_utc_offset(offset + 1, &clock->offset_s)) {
        return dr_fail(err, DR_INTERNAL, "the survey has no moment");
    }
    return DR_OK;
}

enum dr_code selection_read_set_settings(struct dr_sqldb *db, enum dr_dialect dialect,
                                         struct dr_arena *a, struct dr_sql_reading *out,
                                         struct dr_err *err)
{
    const struct dr_sql_moment m = {.db = db, .clock.dialect = dialect};
    *out = (struct dr_sql_reading){.dialect = dialect};
    return db == NULL || dialect == DR_SQL_SQLITE ? DR_OK
                                                  : selection_read_settings(&m, a, out, err);
}

/* ---- predictions ---- */

/* Sends x->text in a read-only transaction, because a value may call a function that writes. */
static struct dr_sql_rows read_only(struct dr_sql_script *x)
{
    x->is_verbatim = true;
    dr_sql_command(x, x->dialect == DR_SQL_SQLITE ? "BEGIN" : "START TRANSACTION READ ONLY");
    const struct dr_sql_rows rows = dr_sql_send_rows(x);
    dr_sql_finally(x, "ROLLBACK");
    return rows;
}

bool dr_sql_set_ends_match(const struct dr_sql_set *s, const char *where)
{
    struct dr_syntax syntax;
    struct dr_nodes terms = {0};
    if (dr_syntax_read_expression(s->dialect, where, s->arena, &syntax, NULL) == DR_OK) {
        dr_nodes_add_terms(&syntax, &terms, syntax.root);
    }
    bool ends = false;
    for (void *at = json_object_iter(s->columns); at; at = json_object_iter_next(s->columns, at)) {
        const char *name = json_object_iter_key(at), *value = dr_json_get_text(s->columns, name);
        for (size_t i = 0; value != NULL && !dr_sql_has_name(value, name) && i < terms.count; i++) {
            DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, NULL, NULL);
            const char *term = dr_syntax_text(&syntax, terms.at[i]->from, terms.at[i]->upto);
            dr_str_addf(&x.text, "SELECT 1 FROM (SELECT %s AS %s) %s WHERE (%s) IS NOT TRUE", value,
                        dr_sql_name(&x, name), dr_sql_name(&x, s->table->name), term);
            ends |= dr_sql_has_name(term, name) && read_only(&x).count > 0; /* 0 after an error */
        }
    }
    return ends;
}

json_t *dr_sql_set_show(const struct dr_sql_set *s, const char *where, const char *zone)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, NULL, NULL);
    const struct dr_sql_table *t = s->table;
    DR_AUTO(free) struct dr_sql_column *read = dr_calloc(t->column_count, 2 * sizeof *read);
    DR_AUTO(free) struct dr_value *v = dr_calloc(t->column_count, 2 * sizeof *v);
    struct dr_sql_shape shape = {.column_count = t->column_count, .column = read, .key = t->key};
    const char *values = "";
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct dr_sql_column c = read[i] = t->column[i];
        const char *value = dr_json_get_text(s->columns, c.name);
        dr_str_addf(&x.text, "%s %s", i == 0 ? "SELECT" : ",", c.quoted);
        if (value != NULL) {
            values = dr_sql_format(&x, x.is_pg ? "%s, %s::%s" : "%s, %s", values, value, c.type);
            read[shape.column_count++].after = c.name;
        }
    }
    if (zone != NULL && x.syntax->set_zone != NULL) {
        x.setting = dr_sql_zone_setting(&x, zone);
    }
    dr_str_addf(&x.text, "%s FROM %s WHERE %s LIMIT 3", values, t->quoted, where);
    const struct dr_sql_rows rows = read_only(&x);
    json_t *examples = json_array();
    for (size_t n = 0; *values != '\0' && n < rows.count; n++) {
        for (uint32_t i = 0; i < shape.column_count; i++) {
            v[i] = rows.at[n][i].value;
        }
        dr_json_push(&examples, dr_sql_update_show(&shape, v, false, x.arena));
    }
    return examples;
}
