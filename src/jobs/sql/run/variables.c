/* SPDX-License-Identifier: Apache-2.0 */
/* The variables of a file. Each assignment has a key of its own, and a step lists the keys that it
 * uses. So a step gets the values of its place in the file, whenever it runs. Pure. */
#include "jobs/sql/run/variables.h"

#include <ctype.h>
#include <string.h>

#include "base/array.h"
#include "base/words.h"
#include "jobs/sql/run/file_private.h"
#include "sql/text/sqlscan.h"

/* ---- in a statement ---- */

/* Whether the token follows the one before it without a gap. */
static bool is_joined(const struct dr_syntax *s, long i)
{
    const struct dr_sql_token before = dr_syntax_token(s, i - 1);
    return i > 0 && i < s->count && before.at + before.len == s->token[i].at;
}

static bool is_bare(const struct dr_syntax *s, long i)
{
    return dr_sql_is_name_byte(*dr_syntax_token(s, i).at);
}

static bool is_quoted(const struct dr_syntax *s, long i)
{
    return dr_syntax_token(s, i).len > 2 && strchr("'\"`", *s->token[i].at) != nullptr;
}

/* Returns the position after the variable at `i`, and sets its name and quote in *out. Returns `i`
 * if there is none. */
static long read_psql(const struct dr_syntax *s, long i, struct dr_sql_run_mention *out)
{
    const bool is_cast = is_joined(s, i) && dr_syntax_is(s, i - 1, ":");
    if (!dr_syntax_is(s, i, ":") || is_cast || !is_joined(s, i + 1)) {
        return i;
    }
    if (is_quoted(s, i + 1)) {
        out->quote = *s->token[i + 1].at;
        out->name = dr_syntax_name(s, i + 1);
        return i + 2;
    }
    out->name = dr_syntax_text(s, i + 1, i + 2);
    return is_bare(s, i + 1) ? i + 2 : i;
}

/* The same for MySQL, where a name may have dots. */
static long read_mysql(const struct dr_syntax *s, long i, struct dr_sql_run_mention *out)
{
    const bool is_setting = is_joined(s, i) && dr_syntax_is(s, i - 1, "@");
    const bool is_host = is_joined(s, i) && is_quoted(s, i - 1);
    long end = i + 1;
    if (!dr_syntax_is(s, i, "@") || is_setting || is_host) {
        return i;
    }
    while (is_joined(s, end) && (is_bare(s, end) || dr_syntax_is(s, end, ". $"))) {
        end++;
    }
    const bool has_quotes = end == i + 1 && is_joined(s, end) && is_quoted(s, end);
    const char *name = nullptr;
    if (has_quotes) {
        name = dr_syntax_name(s, end);
        end++;
    } else {
        name = dr_syntax_text(s, i + 1, end);
    }
    out->name = dr_arena_lower(s->arena, name);
    return *name == '\0' ? i : end;
}

static long read_variable(const struct dr_syntax *s, long i, struct dr_sql_run_mention *out)
{
    if (s->dialect == DR_SQL_MARIADB) {
        return read_mysql(s, i, out);
    }
    return read_psql(s, i, out);
}

/* Whether MySQL's variable at those tokens gets a value from SET or :=. `depth` counts the open
 * parentheses. */
static bool is_set_or_assigned(const struct dr_syntax *s, long from, long upto, long depth)
{
    const bool is_item_of_set =
        dr_syntax_is(s, 0, "set") && depth == 0 && dr_syntax_is(s, from - 1, "set ,");
    return is_item_of_set || dr_syntax_is_colon_equals(s, upto);
}

struct dr_sql_run_mentions dr_sql_run_find_variables(enum dr_dialect dialect, const char *sql,
                                                     struct dr_arena *a)
{
    struct dr_sql_run_mentions list = {};
    const char sign = dialect == DR_SQL_MARIADB ? '@' : ':';
    if (dialect == DR_SQL_SQLITE || strchr(sql, sign) == nullptr) {
        return list;
    }
    /* The tokens are there even if a variable holds a parenthesis that is missing here. */
    struct dr_syntax s;
    const enum dr_code ignored = dr_syntax_read_statement(dialect, sql, a, &s, nullptr);
    (void)ignored;

    long depth = 0;
    long into_target = DR_NO_TOKEN; /* where the next variable of an INTO would stand */
    for (long i = 0; i < s.count; i++) {
        if (dr_syntax_is(&s, i, "(")) {
            depth++;
        } else if (dr_syntax_is(&s, i, ")")) {
            depth--;
        } else if (dr_syntax_is(&s, i, "into")) {
            into_target = i + 1;
        }
        struct dr_sql_run_mention m = {.from = s.token[i].at};
        const long end = read_variable(&s, i, &m);
        if (end == i) {
            continue;
        }
        const bool follows_into = i == into_target;
        if (follows_into && dr_syntax_is(&s, end, ",")) {
            into_target = end + 1;
        }
        if (dialect == DR_SQL_MARIADB) {
            m.is_assigned = follows_into || is_set_or_assigned(&s, i, end, depth);
        }
        m.is_operand = dr_syntax_is(&s, i - 1, "+ - * /") || dr_syntax_is(&s, end, "+ - * /");
        m.upto = s.token[end - 1].at + s.token[end - 1].len;
        DR_ARRAY_GROW_IN(a, list.at, list.count, list.room);
        list.at[list.count++] = m;
        i = end - 1;
    }
    return list;
}

/* The literal without any DR_SQL_RUN_WIDE around it. */
static const char *narrow(const char *literal, struct dr_arena *a)
{
    if (!dr_starts_with(literal, DR_SQL_RUN_WIDE)) {
        return literal;
    }
    literal += strlen(DR_SQL_RUN_WIDE);
    return dr_arena_printf(a, "%.*s", (int)strcspn(literal, ","), literal);
}

/* Whether a value could merge with the end of `sql`, into one word or the start of a comment. */
static bool needs_gap(enum dr_dialect dialect, const struct dr_str *sql)
{
    if (sql->len == 0) {
        return false;
    }
    const char last = sql->data[sql->len - 1];
    if (dialect == DR_SQL_MARIADB) {
        return dr_sql_is_name_byte(last);
    }
    return last == '-';
}

static void add_value(const struct dr_sql_run_mention *m, enum dr_dialect dialect,
                      const char *value, struct dr_str *out)
{
    if (value == nullptr) {
        dr_str_add(out, " NULL");
    } else if (m->quote == '"') {
        dr_sql_quote_name(out, value);
    } else if (m->quote == '\'' && strchr(value, '\\') != nullptr) {
        dr_str_add(out, " E");
        dr_sql_quote_text(out, DR_SQL_MARIADB, value); /* which doubles backslashes */
    } else if (m->quote == '\'') {
        dr_sql_quote_text(out, dialect, value);
    } else {
        if (needs_gap(dialect, out)) {
            dr_str_addc(out, ' ');
        }
        dr_str_add(out, value);
    }
}

/* `start` and then `rest`. It is `rest` itself if `start` is empty. */
static const char *join_rest(const struct dr_str *start, const char *rest, struct dr_arena *a)
{
    if (start->len == 0) {
        return rest;
    }
    return dr_arena_printf(a, "%s%s", start->data, rest);
}

const char *dr_sql_run_fill(enum dr_dialect dialect, const char *sql, const json_t *values,
                            struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str out = {};
    const struct dr_sql_run_mentions list = dr_sql_run_find_variables(dialect, sql, a);
    for (size_t i = 0; i < list.count; i++) {
        const struct dr_sql_run_mention *m = &list.at[i];
        const json_t *value = json_object_get(values, m->name);
        if (value == nullptr) {
            continue;
        }
        const char *text = json_string_value(value);
        if (dialect == DR_SQL_MARIADB && text != nullptr && !m->is_operand) {
            text = narrow(text, a);
        }
        dr_str_addn(&out, sql, (size_t)(m->from - sql));
        add_value(m, dialect, text, &out);
        sql = m->upto;
    }
    return join_rest(&out, sql, a);
}

const char *dr_sql_run_fill_calls(enum dr_dialect dialect, const char *sql, const char *functions,
                                  const char *value, struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str out = {};
    struct dr_syntax s;
    const enum dr_code rc = dr_syntax_read_statement(dialect, sql, a, &s, nullptr);
    if (rc != DR_OK) {
        return sql;
    }
    for (long i = 0; i < s.count; i++) {
        if (dr_syntax_is(&s, i, functions) && dr_syntax_is(&s, i + 1, "(") &&
            dr_syntax_is(&s, i + 2, ")")) {
            dr_str_addf(&out, "%.*s%s", (int)(s.token[i].at - sql), sql, value);
            sql = s.token[i + 2].at + 1;
        }
    }
    return join_rest(&out, sql, a);
}

/* ---- in a file ---- */

static bool may_assign_from_table(enum dr_dialect dialect, const struct dr_sql_run_entry *entry,
                                  struct dr_arena *a)
{
    const char *sql = entry->text;
    const struct dr_sql_token first = {sql, dr_sql_scan_bytes(dialect, sql)};
    if (dr_sql_token_is(first, "delete update")) {
        return false; /* drover does not keep what those assign */
    }
    const struct dr_sql_run_mentions list = dr_sql_run_find_variables(dialect, sql, a);
    bool assigns = entry->end != nullptr && dr_starts_with(entry->end, "\\gset");
    for (size_t i = 0; i < list.count; i++) {
        assigns |= list.at[i].is_assigned;
    }
    const bool names_table = dr_sql_scan_find(dialect, sql, "from table") != nullptr;
    /* A variable of psql may hold any SQL. */
    const bool may_hide_table = dialect == DR_SQL_POSTGRES && list.count > 0;
    return assigns && (names_table || may_hide_table);
}

bool dr_sql_run_may_keep_row(const struct dr_sql_reading *reading, const char *file,
                             struct dr_arena *a)
{
    const struct dr_sql_run_entries entries = dr_sql_run_split(reading, file, a);
    for (size_t i = 0; i < entries.count; i++) {
        if (may_assign_from_table(reading->dialect, &entries.at[i], a)) {
            return true;
        }
    }
    return false;
}

const char *run_define(struct run_file *f, const char *name, json_t *value)
{
    const char *key = dr_arena_printf(f->arena, "%zu %s", f->position, name);
    (void)json_object_set_new(f->run->values, key, value);
    (void)json_object_set_new(f->variables, name, json_string(key));
    return key;
}

enum dr_code run_find_uses(const struct run_file *f, const char *sql, json_t **out,
                           struct dr_err *err)
{
    const struct dr_sql_run_mentions list = dr_sql_run_find_variables(f->dialect, sql, f->arena);
    *out = json_object();
    for (size_t i = 0; i < list.count; i++) {
        const struct dr_sql_run_mention *m = &list.at[i];
        json_t *key = json_object_get(f->variables, m->name);
        if (json_is_string(key)) {
            (void)json_object_set(*out, m->name, key);
        } else if (key != nullptr && !m->is_assigned) {
            return dr_fail(err, DR_INPUT,
                           "an earlier DELETE or UPDATE assigns @%s, and drover does not keep "
                           "its last value; set it again first",
                           m->name);
        } else if (m->quote != '\0') {
            return dr_fail(err, DR_INPUT, "the variable %s has no value; give it one with \\set",
                           m->name);
        }
    }
    return DR_OK;
}

bool run_uses_late_value(const struct run *run, const json_t *uses)
{
    DR_JSON_MEMBERS (name, key, uses) {
        if (json_object_get(run->late_keys, json_string_value(key)) != nullptr) {
            return true;
        }
    }
    return false;
}

json_t *run_values_of(const json_t *uses, const json_t *values)
{
    json_t *found = json_object();
    DR_JSON_MEMBERS (name, key, uses) {
        json_t *value = json_object_get(values, json_string_value(key));
        if (value != nullptr) {
            (void)json_object_set(found, name, value);
        }
    }
    return found;
}

void run_fill_job(json_t *job, enum dr_dialect dialect, const json_t *values, struct dr_arena *a)
{
    DR_AUTO(json) json_t *used = run_values_of(json_object_get(job, "uses"), values);
    DR_AUTO(json) json_t *starts = json_object();
    const char *sql = dr_json_get_string(job, "sql");
    const struct dr_sql_run_mentions list = dr_sql_run_find_variables(dialect, sql, a);
    for (size_t i = 0; i < list.count; i++) {
        const char *start = dr_json_get_text(used, list.at[i].name);
        if (list.at[i].is_assigned && start != nullptr) {
            (void)json_object_set_new(starts, list.at[i].name, json_string(narrow(start, a)));
            (void)json_object_del(used, list.at[i].name);
        }
    }
    if (json_object_size(starts) > 0) {
        (void)json_object_set(job, "variables", starts);
    }
    (void)json_object_set_new(job, "sql", json_string(dr_sql_run_fill(dialect, sql, used, a)));
    (void)json_object_del(job, "uses");
}
