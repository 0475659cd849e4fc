/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the assignments of an update. Each value is put in parentheses, which a checked expression
 * cannot leave, so no text can add a clause to the statement. Planning thread. */
#include "sql/select/assign.h"

#include "base/array.h"
#include "base/words.h"
#include "sql/db/script.h"
#include "sql/select/select_private.h"
#include "sql/text/sqlscan.h"

/* Stands for each kept value in s->text. No server knows it, so the text needs a slice to run. */
#define KEPT_PLACEHOLDER "drover_kept"

/* ---- reading ---- */

/* The SQL for "column = DEFAULT". The default is spelled out if it reads the clock, so that the
 * plan can fix the time, and for SQLite, which lacks the word. */
static const char *spell_default(const struct dr_sql_set *s, const char *column)
{
    static const char clocks[] = DR_SQL_CLOCKS " " DR_SQL_DAYTIME_CLOCKS " " DR_SQL_EPOCH_CLOCKS;
    const struct dr_sql_column *c = nullptr;
    if (s->table != nullptr) {
        c = dr_sql_table_column(s->table, column);
    }
    const char *sql = "NULL";
    if (c != nullptr && c->default_sql != nullptr) {
        sql = c->default_sql;
    }

    /* MySQL lists a text without its quotes. */
    const bool is_text =
        c != nullptr && c->logical == DR_LOGICAL_TEXT && strstr(sql, "()") == nullptr;
    const bool is_clock = !is_text && dr_sql_scan_find(s->dialect, sql, clocks) != nullptr;
    if (!is_clock && s->dialect != DR_SQL_SQLITE) {
        return "DEFAULT";
    }
    const struct dr_sql_reading own = {.dialect = s->dialect, .quotes_enclose_names = true};
    const char *spelled = nullptr;
    const enum dr_code rc = dr_sql_translate(&own, "", sql, s->arena, &spelled, nullptr);
    return rc == DR_OK ? spelled : "DEFAULT";
}

/* Whether the value names a column that an earlier assignment sets. */
static bool reads_assigned_column(const struct dr_sql_set *s, const char *value)
{
    DR_JSON_MEMBERS (name, earlier_value, s->columns) {
        if (dr_sql_has_name(value, name)) {
            return true;
        }
    }
    return false;
}

/* Adds the column to s->columns, and may set s->builds_up. `is_selectable`: as far as the caller
 * knows, a SELECT of `value` gives the column's new value. */
static void note_value(struct dr_sql_set *s, const char *column, const char *value,
                       bool is_selectable)
{
    const bool reads_assigned = reads_assigned_column(s, value);
    if (reads_assigned || dr_sql_has_name(value, column)) {
        s->builds_up = true;
    }
    /* MariaDB's UPDATE would read the new value of that column, but a SELECT reads the old one. */
    const bool reads_new_value = reads_assigned && s->dialect == DR_SQL_MARIADB;
    json_t *sql = json_null();
    if (is_selectable && !reads_new_value && strcmp(value, "DEFAULT") != 0) {
        sql = json_string(value);
    }
    (void)json_object_set_new(s->columns, column, sql);
}

static void add_assignment(struct dr_sql_set *s, struct dr_sql_assignment a)
{
    DR_ARRAY_GROW_IN(s->arena, s->at, s->count, s->room);
    s->at[s->count++] = a;
}

/* The text of all assignments, with `kept` for each value that is kept. */
static const char *join_assignments(const struct dr_sql_set *s, const char *kept)
{
    DR_AUTO(str) struct dr_str text = {};
    for (size_t i = 0; i < s->count; i++) {
        const struct dr_sql_assignment *a = &s->at[i];
        if (i > 0) {
            dr_str_add(&text, ", ");
        }
        dr_str_addf(&text, "%s = %s", a->target, a->is_kept ? kept : a->value);
    }
    return dr_arena_strdup(s->arena, dr_str_text(&text));
}

/* SQLite has no now(). For a column that is not a number, it can only mean CURRENT_TIMESTAMP. */
static bool means_sqlite_timestamp(const struct dr_sql_set *s, const struct dr_sql_column *c,
                                   const char *value)
{
    if (c == nullptr || s->dialect != DR_SQL_SQLITE) {
        return false;
    }
    const bool is_number = c->logical == DR_LOGICAL_INTEGER || c->logical == DR_LOGICAL_FLOAT;
    return !is_number && strcasecmp(value, "(now())") == 0;
}

/* Adds "a = 1" or "(a, b) = (...)" to s->at, and its columns to s->columns. A column may be a[1] or
 * a.field, or in MariaDB table.a. */
static void read_assignment(struct dr_sql_set *s, const struct dr_syntax *syntax,
                            const struct dr_node *n)
{
    const struct dr_node *value = n->last;
    const long equals_sign = value->from - 1;
    const bool is_default =
        value->upto == value->from + 1 && dr_syntax_is(syntax, value->from, "default");
    const bool sets_one_whole_column = s->dialect == DR_SQL_MARIADB || equals_sign == n->from + 1;

    struct dr_sql_assignment a = {.target = dr_syntax_text(syntax, n->from, equals_sign)};
    a.value = dr_arena_printf(s->arena, "(%s)", dr_syntax_text(syntax, value->from, value->upto));
    a.is_kept = dr_starts_with(a.value, "(" DR_SQL_KEPT_VALUE);

    for (const struct dr_node *target = n->first; target != value; target = target->next) {
        const char *column = dr_syntax_name(syntax, target->name);
        const struct dr_sql_column *c = nullptr;
        if (s->db != nullptr) {
            c = dr_sql_table_column(s->table, column);
        }
        if (is_default) {
            a.value = spell_default(s, column);
        }
        if (means_sqlite_timestamp(s, c, a.value)) {
            a.value = "CURRENT_TIMESTAMP";
        }
        if (c != nullptr) {
            column = c->name; /* in the table's own upper and lower case */
        }
        if (a.column == nullptr) {
            a.column = column;
        }
        note_value(s, column, a.value, sets_one_whole_column && !a.is_kept);
    }
    add_assignment(s, a);
}

/* Whether this child of a SET is the empty text after a last comma, which does no harm. */
static bool follows_last_comma(const struct dr_node *set, const struct dr_node *n)
{
    return n->from >= n->upto && n->next == nullptr && n != set->first;
}

/* Adds the assignments of one checked text, which commas separate. */
static enum dr_code read_assignments(struct dr_sql_set *s, const char *text, struct dr_err *err)
{
    struct dr_syntax syntax;
    const enum dr_code rc = dr_syntax_read_assignments(s->dialect, text, s->arena, &syntax, err);
    if (rc != DR_OK) {
        dr_wrap(err, "set");
        return DR_INPUT;
    }
    DR_NODE_CHILDREN (n, syntax.root) {
        if (n->kind == DR_NODE_ASSIGNMENT) {
            read_assignment(s, &syntax, n);
        } else if (!follows_last_comma(syntax.root, n)) {
            return dr_fail(err, DR_INPUT,
                           "set: expected COLUMN = EXPRESSION, found \"%.80s\"; for a whole "
                           "statement, use drover sql run",
                           dr_syntax_text(&syntax, n->from, syntax.count));
        }
    }
    return DR_OK;
}

enum dr_code dr_sql_set_read(struct dr_sql_set *s, const json_t *list, struct dr_err *err)
{
    const bool has_settings = s->db != nullptr && s->dialect != DR_SQL_SQLITE;
    struct dr_sql_reading reading;
    DR_TRY(selection_read_set_settings(s->db, s->dialect, s->arena, &reading, err));
    DR_JSON_EACH (item, list) {
        const char *given = json_string_value(item);
        const char *checked = nullptr;
        if (has_settings) {
            DR_TRY(dr_sql_translate(&reading, "set", given, s->arena, &checked, err));
        } else {
            DR_TRY(dr_sql_translate_loosely(s->dialect, "set", given, s->arena, &checked, err));
        }
        DR_TRY(read_assignments(s, checked, err));
    }
    s->text = join_assignments(s, KEPT_PLACEHOLDER);
    return DR_OK;
}

struct dr_masks dr_sql_set_masks(const struct dr_sql_set *s)
{
    struct dr_masks m = {};
    m.mask = dr_arena_array(s->arena, json_object_size(s->columns), sizeof *m.mask);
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

/* MariaDB's UPDATE gives a value the new values of the columns that are set before it, which a
 * query cannot do. DR_REFUSED if `value`, that of `column`, may read one of those in s->at. */
static enum dr_code refuse_chained_value(const struct dr_sql_set *s, const struct dr_syntax *syntax,
                                         const struct dr_node *value, const char *column,
                                         struct dr_err *err)
{
    for (size_t i = 0; i < s->count; i++) {
        const char *earlier = s->at[i].column;
        if (dr_sql_may_read_column(syntax, value, nullptr, s->table->name, earlier)) {
            return dr_fail(err, DR_REFUSED,
                           "set: %s is computed once, so it cannot read the new value of %s; use "
                           "two updates",
                           column, earlier);
        }
    }
    return DR_OK;
}

/* Adds to s->at a kept assignment for each column of `given`. */
static enum dr_code add_kept(struct dr_sql_set *s, const struct dr_sql_assignment *given,
                             struct dr_err *err)
{
    struct dr_syntax syntax;
    const char *text = dr_arena_printf(s->arena, "%s = %s", given->target, given->value);
    DR_TRY(dr_syntax_read_assignments(s->dialect, text, s->arena, &syntax, err));
    const struct dr_node *n = syntax.root->first;
    if (s->dialect == DR_SQL_MARIADB) {
        DR_TRY(refuse_chained_value(s, &syntax, n->last, given->column, err));
    }
    size_t k = 0;
    for (const struct dr_node *target = n->first; target != n->last; target = target->next, k++) {
        const char *column = dr_syntax_name(&syntax, target->name);
        const struct dr_node *value = dr_sql_value_for(&syntax, n, k);
        const char *sql = dr_syntax_text(&syntax, value->from, value->upto);
        sql = dr_sql_single_value(&syntax, n, k, sql);
        sql = dr_sql_keep_value(&syntax, value, dr_sql_table_column(s->table, column), sql);
        const struct dr_sql_assignment kept = {
            .target = dr_syntax_text(&syntax, target->from, target->upto),
            .column = column,
            .value = sql,
            .is_kept = true,
        };
        add_assignment(s, kept);
    }
    return DR_OK;
}

enum dr_code dr_sql_set_keep(struct dr_sql_set *s, const char *mask, struct dr_err *err)
{
    const struct dr_sql_set given = *s;
    s->at = nullptr;
    s->count = 0;
    s->room = 0;
    for (size_t i = 0; i < given.count; i++) {
        const char *why = nullptr;
        DR_TRY(selection_judge_values(s, given.at[i].value, mask, &why, err));
        if (why == nullptr) {
            add_assignment(s, given.at[i]);
        } else {
            DR_TRY(add_kept(s, &given.at[i], err));
        }
    }
    s->text = join_assignments(s, KEPT_PLACEHOLDER);
    return DR_OK;
}

/* ---- the moment ---- */

/* Has the server check the assignments in `text`. EXPLAIN checks names, types and then privileges,
 * and runs no trigger. An unknown name is DR_INPUT. */
static enum dr_code explain(const struct dr_sql_set *s, const char *text, struct dr_err *err)
{
    struct dr_err why = {};
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, &why);
    x.is_verbatim = true;
    (void)dr_sql_number(&x, "EXPLAIN UPDATE %s SET %s", s->table->quoted, text);
    (void)dr_sql_ignore_error(&x, DR_READONLY); /* the run waits until the server takes writes */
    if (x.rc == DR_OK) {
        return DR_OK;
    }
    const enum dr_code code = x.rc == DR_NOT_FOUND ? DR_INPUT : x.rc;
    return dr_fail_from(err, code, &why, "set: %s", why.msg);
}

struct fixing_value {
    const struct dr_sql_set *set;
    const char *target;
};

/* As dr_sql_clock.accepts. A missing privilege shows that the value has passed the other checks. */
static enum dr_code accepts_value(void *arg, const char *value, bool *is_accepted_out,
                                  struct dr_err *err)
{
    const struct fixing_value *f = arg;
    DR_AUTO(free) char *text = dr_asprintf("%s = %s", f->target, value);
    const enum dr_code rc = explain(f->set, text, err);
    *is_accepted_out = rc == DR_OK || rc == DR_DENIED;
    const bool has_answer = *is_accepted_out || rc == DR_INPUT;
    return has_answer ? DR_OK : rc;
}

enum dr_code dr_sql_set_fix(struct dr_sql_set *s, const struct dr_stored_moment *moment,
                            struct dr_err *err)
{
    struct fixing_value f = {.set = s};
    struct dr_sql_clock clock = {.dialect = s->dialect, .accepts = accepts_value, .arg = &f};
    DR_TRY(selection_read_clock(moment, &clock, err));
    for (size_t i = 0; i < s->count; i++) {
        f.target = s->at[i].target;
        DR_TRY(dr_sql_clock_fix(&clock, s->at[i].value, s->arena, &s->at[i].value, err));
    }
    s->text = join_assignments(s, KEPT_PLACEHOLDER);
    return explain(s, join_assignments(s, "NULL"), err);
}

enum dr_code selection_read_clock(const struct dr_stored_moment *moment, struct dr_sql_clock *clock,
                                  struct dr_err *err)
{
    const char *offset = strrchr(dr_or_empty(moment->local), ' ');
    clock->zone = moment->timezone;
    clock->at_us = moment->at_us;
    bool has_offset = false;
    if (offset != nullptr) {
        has_offset = dr_parse_utc_offset(offset + 1, &clock->offset_s);
    }
    if (!has_offset) {
        return dr_fail(err, DR_INTERNAL, "the survey has no moment");
    }
    return DR_OK;
}

enum dr_code selection_read_set_settings(struct dr_sqldb *db, enum dr_dialect dialect,
                                         struct dr_arena *a, struct dr_sql_reading *out,
                                         struct dr_err *err)
{
    *out = (struct dr_sql_reading){.dialect = dialect};
    if (db == nullptr || dialect == DR_SQL_SQLITE) {
        return DR_OK;
    }
    const struct dr_sql_moment m = {.db = db, .clock.dialect = dialect};
    return selection_read_settings(&m, a, out, err);
}
