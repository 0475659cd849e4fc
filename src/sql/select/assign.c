/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the assignments of an update. Each value is put in parentheses, which a checked expression
 * cannot leave, so no text can add a clause to the statement. Planning thread. */
#include "sql/select/assign.h"

#include <ctype.h>

#include "base/json_build.h"
#include "sql/db/script.h"
#include "sql/rows/update.h"
#include "sql/select/select_private.h"
#include "sql/text/sqlscan.h"

/* The first of the words outside of parentheses and brackets, or `upto`. */
static long find(const struct dr_sql_token *t, long i, long upto, const char *words)
{
    for (long depth = 0; i < upto; i++) {
        if (depth == 0 && dr_sql_token_is(t[i], words) && !dr_sql_token_is(t[i - 1], "distinct")) {
            break;
        }
        depth += dr_sql_token_is(t[i], "( [") - dr_sql_token_is(t[i], ") ]");
    }
    return i < upto ? i : upto;
}

static char *copy(const struct dr_sql_set *s, const struct dr_sql_token *t, long from, long upto)
{
    return dr_arena_printf(s->arena, "%.*s", (int)(t[upto].at - t[from].at), t[from].at);
}

/* A default is spelled out if it reads the clock, and for SQLite, which lacks the word. */
static const char *spell_default(const struct dr_sql_set *s, const char *column)
{
    static const char clocks[] =
        "now current_timestamp current_date current_time localtimestamp curdate curtime "
        "utc_timestamp unix_timestamp statement_timestamp transaction_timestamp";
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

/* Reads "a = 1" or "(a, b) = (...)". A column may be a[1] or a.field, or in MariaDB table.a. */
static bool add_assignment(struct dr_sql_set *s, const struct dr_sql_token *t, long from, long upto)
{
    const long sign = find(t, from, upto, "=");
    const bool is_row = *t[from].at == '(', is_mysql = s->dialect == DR_SQL_MARIADB;
    const bool is_default = sign + 2 == upto && dr_sql_token_is(t[sign + 1], "default");
    bool is_good = from < sign && sign + 1 < upto &&
                   find(t, from, upto, "from where order limit returning") == upto;
    const char *value =
        is_good ? dr_arena_printf(s->arena, "(%s)", copy(s, t, sign + 1, upto)) : "";
    for (long i = from + is_row; is_good && i < sign; i++) {
        struct dr_sql_token name = t[i++];
        while (i < sign && dr_sql_token_is(t[i], ". [")) {
            name = is_mysql ? t[i + 1] : name;
            i = *t[i].at == '.' ? i + 2 : find(t, i + 1, sign, "]") + 1;
        }
        char *column = dr_arena_strdup(s->arena, dr_sql_token_name(name, s->arena));
        for (char *c = column; s->dialect == DR_SQL_POSTGRES && *name.at != '"' && *c != 0; c++) {
            *c = (char)tolower((unsigned char)*c);
        }
        const struct dr_sql_column *c = s->db ? dr_sql_table_column(s->table, column) : NULL;
        value = is_default ? spell_default(s, column) : value;
        if (c != NULL && s->dialect == DR_SQL_SQLITE && c->logical != DR_LOGICAL_INTEGER &&
            c->logical != DR_LOGICAL_FLOAT && strcasecmp(value, "(now())") == 0) {
            value = "CURRENT_TIMESTAMP"; /* SQLite's name for it */
        }
        note_value(s, c ? c->name : column, value, is_mysql || sign == from + 1);
        is_good = i == sign - is_row || *t[i].at == ',';
    }
    s->text = dr_arena_printf(s->arena, "%s%s%s= %s", s->text, *s->text != '\0' ? ", " : "",
                              copy(s, t, from, sign), value);
    return is_good;
}

enum dr_code dr_sql_set_read(struct dr_sql_set *s, const json_t *list, struct dr_err *err)
{
    const struct dr_sql_moment m = {.db = s->db, .clock.dialect = s->dialect};
    const bool has_settings = s->db != NULL && s->dialect != DR_SQL_SQLITE;
    struct dr_sql_reading reading;
    DR_TRY(has_settings ? selection_read_settings(&m, s->arena, &reading, err) : DR_OK);
    s->text = "";
    for (size_t n = 0; n < json_array_size(list); n++) {
        const char *text = json_string_value(json_array_get(list, n));
        struct selection_tokens t;
        DR_TRY(has_settings
                   ? dr_sql_translate(&reading, "set", text, s->arena, &text, err)
                   : dr_sql_translate_loosely(s->dialect, "set", text, s->arena, &text, err));
        selection_tokens_read(text, s->arena, &t);
        for (long i = 0; i < t.count; i = find(t.at, i, t.count, ",") + 1) {
            if (!add_assignment(s, t.at, i, find(t.at, i, t.count, ","))) {
                return dr_fail(err, DR_INPUT,
                               "set: expected COLUMN = EXPRESSION, found \"%.80s\"; for a whole "
                               "statement, use drover sql run",
                               t.at[i].at);
            }
        }
    }
    return DR_OK;
}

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

static enum dr_code accepts(void *set, const char *text, bool *out, struct dr_err *err)
{
    const enum dr_code rc = explain(set, text, err);
    *out = rc == DR_OK || rc == DR_DENIED;
    return *out || rc == DR_INPUT ? DR_OK : rc;
}

enum dr_code dr_sql_set_fix(struct dr_sql_set *s, const char *mask, const json_t *moment,
                            struct dr_err *err)
{
    const char *zone = dr_json_get_text(moment, "timezone");
    const int64_t at_us = dr_json_get_integer(moment, "at_us");
    struct dr_sql_clock clock = {s->dialect, at_us, 0, zone, accepts, s};
    const char *offset = strrchr(dr_json_get_string(moment, "local"), ' ');
    if (offset == NULL || !dr_parse_utc_offset(offset + 1, &clock.offset_s)) {
        return dr_fail(err, DR_INTERNAL, "the survey of %s has no moment", s->table->name);
    }
    DR_TRY(dr_sql_clock_fix(&clock, s->text, s->arena, &s->text, err));
    DR_TRY(selection_judge_values(s, mask, err));
    return explain(s, s->text, err);
}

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
    struct selection_tokens t;
    selection_tokens_read(where, s->arena, &t);
    const struct spans terms = selection_split(&t, (struct span){0, t.count}, s->dialect, s->arena);
    bool ends = false;
    for (void *at = json_object_iter(s->columns); at; at = json_object_iter_next(s->columns, at)) {
        const char *name = json_object_iter_key(at), *value = dr_json_get_text(s->columns, name);
        for (size_t i = 0; value != NULL && !dr_sql_has_name(value, name) && i < terms.count; i++) {
            DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, NULL, NULL);
            const char *term = copy(s, t.at, terms.at[i].from, terms.at[i].upto);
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
