/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the tables that a condition may read, by the names in it and in the definitions of its
 * views and functions. It may find too many, which only costs a count. Runs on the connection's
 * thread. */
#include <string.h>
#include <text/sql/legal/mariadb_lookups.sql.h>
#include <text/sql/legal/postgres_lookups.sql.h>

#include "sql/legal/legal_private.h"
#include "sql/parse/facts.h"

constexpr int ROUNDS_MAX = 20;

struct search {
    const char *words;   /* of this round */
    bool has_query;      /* otherwise only functions count */
    struct dr_set found; /* names */
    size_t earlier;      /* how many of them are from earlier rounds */
    struct dr_str texts; /* all definitions, without quotes */
    bool is_opaque;      /* one of them is not known */
};

static enum dr_code take_definition(void *arg, const struct dr_value *v, uint32_t count,
                                    struct dr_err *err)
{
    enum { NAME, IS_FUNCTION, TEXT };
    struct search *s = arg;
    DR_AUTO(free) char *name = dr_strndup(v[NAME].data, v[NAME].len);
    if (dr_set_find(&s->found, name, strlen(name)) >= s->earlier &&
        dr_sql_has_name(s->words, name) && (s->has_query || v[IS_FUNCTION].i != 0)) {
        (void)dr_set_add_text(&s->found, name);
        s->is_opaque = s->is_opaque || v[TEXT].type == DR_V_NULL;
        for (size_t i = 0; v[TEXT].type != DR_V_NULL && i < v[TEXT].len; i++) {
            const char c = ((const char *)v[TEXT].data)[i];
            dr_str_addc(&s->texts, strchr("'\"`", c) != nullptr ? ' ' : c);
        }
        dr_str_addc(&s->texts, ' ');
    }
    return DR_OK;
}

/* Adds the definitions of the names in `words`. */
static enum dr_code search_once(struct dr_sqldb *db, const char *words, struct search *s,
                                struct dr_err *err)
{
    static const char *const sql[] = {
        [DR_SQL_MARIADB] = mariadb_lookups_sql,
        [DR_SQL_POSTGRES] = postgres_lookups_sql,
        [DR_SQL_SQLITE] = "SELECT name, 0, sql FROM sqlite_master WHERE type = 'view' AND "
                          "instr(lower(?), lower(name)) > 0"};
    DR_AUTO(free) char *copy = dr_strdup(words); /* s->texts may move */
    const struct dr_value param = hold_parameter(copy);
    s->words = copy;
    s->earlier = s->found.count;
    return dr_sqldb_query(db, sql[dr_sqldb_info(db)->dialect], &param, 1, take_definition, s, err);
}

enum dr_code hold_looks_up(struct dr_sqldb *db, const char *condition, const struct dr_sql_table *t,
                           bool *out, struct dr_err *err)
{
    const enum dr_dialect dialect = dr_sqldb_info(db)->dialect;
    struct search s = {.has_query = dr_sql_has_subquery(dialect, condition)};
    *out = s.has_query && (t == nullptr || dr_sql_reads_table(dialect, condition, t->name));
    const bool is_open = !*out && (s.has_query || strchr(condition, '(') != nullptr);
    enum dr_code rc = is_open ? search_once(db, condition, &s, err) : DR_OK;
    s.has_query = true;
    for (size_t from = 0, round = 0; rc == DR_OK && from < s.texts.len; round++) {
        const char *words = s.texts.data + from;
        from = s.texts.len;
        *out =
            t == nullptr || s.is_opaque || round == ROUNDS_MAX || dr_sql_has_name(words, t->name);
        if (*out) {
            break;
        }
        rc = search_once(db, words, &s, err);
    }
    dr_set_fini(&s.found);
    dr_str_fini(&s.texts);
    return rc;
}
