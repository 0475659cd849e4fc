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
    return dr_syntax_token(s, i).len > 2 && strchr("'\"`", *s->token[i].at) != NULL;
}

/* Returns the position after the variable at `i`, or `i` if there is none. */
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
    const char *name = dr_arena_lower(s->arena, has_quotes ? dr_syntax_name(s, end)
                                                           : dr_syntax_text(s, i + 1, end));
    out->name = name;
    return *name == '\0' ? i : end + has_quotes;
}

struct dr_sql_run_mentions dr_sql_run_find_variables(enum dr_dialect dialect, const char *sql,
                                                     struct dr_arena *a)
{
    struct dr_sql_run_mentions list = {0};
    struct dr_syntax s;
    if (dialect == DR_SQL_SQLITE || strchr(sql, dialect == DR_SQL_MARIADB ? '@' : ':') == NULL) {
        return list;
    }
    /* The tokens are there even if a variable holds a parenthesis that is missing here. */
    (void)(dr_syntax_read_statement(dialect, sql, a, &s, NULL) == DR_OK);
    long depth = 0, into = DR_NO_TOKEN;
    for (long i = 0; i < s.count; i++) {
        struct dr_sql_run_mention m = {.from = s.token[i].at};
        const long end = dialect == DR_SQL_MARIADB ? read_mysql(&s, i, &m) : read_psql(&s, i, &m);
        depth += (long)dr_syntax_is(&s, i, "(") - (long)dr_syntax_is(&s, i, ")");
        into = dr_syntax_is(&s, i, "into") ? i + 1 : into;
        if (end == i) {
            continue;
        }
        const bool is_item =
            dr_syntax_is(&s, 0, "set") && depth == 0 && dr_syntax_is(&s, i - 1, "set ,");
        const bool has_sign = dr_syntax_is(&s, end, ":") && dr_syntax_is(&s, end + 1, "=");
        m.is_assigned = dialect == DR_SQL_MARIADB && (is_item || has_sign || i == into);
        m.is_operand = dr_syntax_is(&s, i - 1, "+ - * /") || dr_syntax_is(&s, end, "+ - * /");
        m.upto = s.token[end - 1].at + s.token[end - 1].len;
        into = i == into && dr_syntax_is(&s, end, ",") ? end + 1 : into;
        DR_ARRAY_GROW_IN(a, list.at, list.count, list.room);
        list.at[list.count++] = m;
        i = end - 1;
    }
    return list;
}

static const char *narrow(const char *literal, struct dr_arena *a)
{
    if (!dr_starts_with(literal, DR_SQL_RUN_WIDE)) {
        return literal;
    }
    literal += strlen(DR_SQL_RUN_WIDE);
    return dr_arena_printf(a, "%.*s", (int)strcspn(literal, ","), literal);
}

static void add_value(const struct dr_sql_run_mention *m, enum dr_dialect dialect,
                      const char *value, struct dr_str *out)
{
    if (value == NULL) {
        dr_str_add(out, " NULL");
    } else if (m->quote == '"') {
        dr_sql_quote_name(out, value);
    } else if (m->quote == '\'' && strchr(value, '\\') != NULL) {
        dr_str_add(out, " E");
        dr_sql_quote_text(out, DR_SQL_MARIADB, value); /* which doubles backslashes */
    } else if (m->quote == '\'') {
        dr_sql_quote_text(out, dialect, value);
    } else {
        /* Two tokens must not become one word, or the start of a comment. */
        const char before = out->len > 0 ? out->data[out->len - 1] : ' ';
        const bool needs_gap =
            dialect == DR_SQL_MARIADB ? dr_sql_is_name_byte(before) : before == '-';
        dr_str_addf(out, "%s%s", needs_gap ? " " : "", value);
    }
}

const char *dr_sql_run_fill(enum dr_dialect dialect, const char *sql, const json_t *values,
                            struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str out = {0};
    const struct dr_sql_run_mentions list = dr_sql_run_find_variables(dialect, sql, a);
    for (size_t i = 0; i < list.count; i++) {
        const struct dr_sql_run_mention *m = &list.at[i];
        const json_t *value = json_object_get(values, m->name);
        if (value != NULL) {
            dr_str_addn(&out, sql, (size_t)(m->from - sql));
            const char *text = json_string_value(value);
            const bool may_be_wide = dialect == DR_SQL_MARIADB && text != NULL && !m->is_operand;
            add_value(m, dialect, may_be_wide ? narrow(text, a) : text, &out);
            sql = m->upto;
        }
    }
    return out.len == 0 ? sql : dr_arena_printf(a, "%s%s", out.data, sql);
}

const char *dr_sql_run_fill_calls(enum dr_dialect dialect, const char *sql, const char *functions,
                                  const char *value, struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str out = {0};
    struct dr_syntax s;
    if (dr_syntax_read_statement(dialect, sql, a, &s, NULL) != DR_OK) {
        return sql;
    }
    for (long i = 0; i < s.count; i++) {
        if (dr_syntax_is(&s, i, functions) && dr_syntax_is(&s, i + 1, "(") &&
            dr_syntax_is(&s, i + 2, ")")) {
            dr_str_addf(&out, "%.*s%s", (int)(s.token[i].at - sql), sql, value);
            sql = s.token[i + 2].at + 1;
        }
    }
    return out.len == 0 ? sql : dr_arena_printf(a, "%s%s", out.data, sql);
}

/* ---- in a file ---- */

bool dr_sql_run_may_keep_row(const struct dr_sql_reading *reading, const char *file,
                             struct dr_arena *a)
{
    const struct dr_sql_run_entries entries = dr_sql_run_split(reading, file, a);
    for (size_t i = 0; i < entries.count; i++) {
        const char *sql = entries.at[i].text;
        const struct dr_sql_run_mentions list = dr_sql_run_find_variables(reading->dialect, sql, a);
        const struct dr_sql_token first = {sql, dr_sql_scan_bytes(reading->dialect, sql)};
        bool assigns = entries.at[i].end != NULL && dr_starts_with(entries.at[i].end, "\\gset");
        bool has_table = dr_sql_scan_find(reading->dialect, sql, "from table") != NULL;
        for (size_t k = 0; k < list.count; k++) {
            assigns |= list.at[k].is_assigned;
            has_table |= reading->dialect == DR_SQL_POSTGRES; /* psql's may hold any SQL */
        }
        if (assigns && has_table && !dr_sql_token_is(first, "delete update")) {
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
        } else if (key != NULL && !m->is_assigned) {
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
        if (json_object_get(run->late_keys, json_string_value(key)) != NULL) {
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
        if (value != NULL) {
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
        if (list.at[i].is_assigned && start != NULL) {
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
