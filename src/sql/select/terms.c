/* SPDX-License-Identifier: Apache-2.0 */
/* Splits an expression at its outer ANDs, and judges each term: can the purge itself, or chance,
 * change its value? What is not known to be steady is taken to be unsteady. Planning thread. */
#include <ctype.h>
#include <string.h>
#include <strings.h>
#include <text/sql/select/mariadb_doubts.sql.h>
#include <text/sql/select/postgres_doubts.sql.h>
#include <text/sql/select/sqlite_doubts.sql.h>

#include "sql/select/select_private.h"

enum { NESTING_MAX = 16 };

/* MariaDB's catalog does not list built-in or loaded functions. Types stand here for CAST. */
static const char steady_functions[] =
    "abs adddate addtime against ascii avg bin_to_uuid binary bit_count cast ceil ceiling char "
    "char_length character_length coalesce concat concat_ws conv convert convert_tz count crc32 "
    "date "
    "date_add date_format date_sub datediff datetime day dayname dayofmonth dayofweek dayofyear "
    "decimal elt extract field find_in_set floor from_days from_unixtime greatest hex hour if "
    "ifnull "
    "inet6_aton inet_aton inet_ntoa instr interval isnull json_contains json_contains_path "
    "json_extract json_length json_type json_unquote json_valid json_value last_day lcase least "
    "left length locate lower lpad ltrim makedate match max md5 mid min minute mod month nullif "
    "octet_length position pow power quarter regexp_instr regexp_like regexp_replace regexp_substr "
    "replace reverse right round row rpad rtrim second sha1 sha2 sign sqrt str_to_date strcmp "
    "subdate substr substring substring_index subtime sum time time_to_sec timediff timestamp "
    "timestampadd timestampdiff to_days to_seconds trim truncate ucase unhex unix_timestamp upper "
    "uuid_to_bin week weekday year yearweek";

struct judge {
    const struct dr_sql_selection *selection;
    const struct dr_sql_table *table;
    struct dr_arena *arena;
    struct selection_tokens tokens;
    json_t *doubts; /* lists of names by what they are, as the .sql files give them */
    struct selection_verdict *verdict;
};

/* Tokens `from` to `upto` - 1. */
struct term {
    long from, upto;
};

static bool is_at(const struct judge *j, long i, const char *words)
{
    return dr_sql_token_is(j->tokens.at[i], words);
}

static bool is_listed(const json_t *names, struct dr_sql_token t)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        if (selection_is_name(t, json_string_value(json_array_get(names, i)))) {
            return true;
        }
    }
    return false;
}

static bool is_doubted(const struct judge *j, const char *what, long i)
{
    return is_listed(json_object_get(j->doubts, what), j->tokens.at[i]);
}

/* How many of the term's tokens are one of the keywords. */
static long count_words(const struct judge *j, struct term t, const char *words)
{
    long count = 0;
    for (long i = t.from; i < t.upto; i++) {
        count += is_at(j, i, words) && !is_at(j, i - 1, ".");
    }
    return count;
}

/* The first of them outside of parentheses, or t.upto. */
static long find_outer(const struct judge *j, struct term t, const char *words)
{
    long i = t.from;
    while (i < t.upto && (!is_at(j, i, words) || is_at(j, i - 1, "."))) {
        i = (is_at(j, i, "(") ? j->tokens.partner[i] : i) + 1;
    }
    return i < t.upto ? i : t.upto;
}

/* ---- what a token may stand for ---- */

static bool is_unsteady_call(const struct judge *j, long i)
{
    const bool is_call = is_at(j, i + 1, "(") && selection_is_word(j->tokens.at[i]);
    switch (j->table->dialect) {
    case DR_SQL_POSTGRES: /* t.f is f(t) */
        return (is_call || is_at(j, i - 1, ".")) && is_doubted(j, "function", i);
    case DR_SQL_SQLITE:
        return is_call && (selection_is_name(j->tokens.at[i], "random") ||
                           is_at(j, i, "randomblob changes total_changes last_insert_rowid"));
    case DR_SQL_MARIADB:
        break;
    }
    return is_at(j, i - 1, "@") ||
           (is_at(j, i, "value nextval") && is_at(j, i - 1, "next previous .")) ||
           (is_call && (is_at(j, i - 1, ".") ||
                        !(selection_is_keyword(j->tokens.at[i]) || is_at(j, i, steady_functions))));
}

static bool has_unsteady_operator(const struct judge *j, long i)
{
    const json_t *names = json_object_get(j->doubts, "operator");
    for (size_t k = 0; k < json_array_size(names); k++) {
        const json_t *name = json_array_get(names, k);
        if (strncmp(j->tokens.at[i].at, json_string_value(name), json_string_length(name)) == 0) {
            return true;
        }
    }
    return false;
}

/* A column that the purge may set to NULL: of its own table, or of any in a subquery. */
static bool is_reset(const struct judge *j, long i, bool is_query)
{
    for (size_t k = 0; k < json_array_size(j->selection->reset_columns); k++) {
        const json_t *pair = json_array_get(j->selection->reset_columns, k);
        const char *table = json_string_value(json_array_get(pair, 0));
        if (selection_is_name(j->tokens.at[i], json_string_value(json_array_get(pair, 1))) &&
            (strcasecmp(table, j->table->name) == 0 ||
             (is_query && dr_sql_has_name(j->selection->where, table)))) {
            return true;
        }
    }
    return false;
}

static bool has_subquery(const struct judge *j, struct term t)
{
    for (long i = t.from; i < t.upto; i++) {
        if (is_at(j, i, "select table") ||
            (j->table->dialect == DR_SQL_SQLITE && is_at(j, i, "in") && !is_at(j, i + 1, "("))) {
            return true;
        }
    }
    return false;
}

/* In a subquery: something that can change in any direction. */
static bool is_opaque(const struct judge *j, long i)
{
    const bool is_qualifier = is_at(j, i + 1, ".");
    return is_qualifier ? is_at(j, i, "information_schema performance_schema mysql sys")
                        : is_doubted(j, "view", i) ||
                              selection_is_name(j->tokens.at[i], j->selection->history_table) ||
                              is_at(j, i, "limit offset fetch tablesample over");
}

/* In a subquery: a table that may lose rows. */
static bool may_shrink(const struct judge *j, long i)
{
    const struct dr_sql_selection *s = j->selection;
    const json_t *parts = json_object_get(j->doubts, "part");
    const bool runs_triggers =
        s->allows_triggers &&
        (s->other_tables != NULL || dr_sql_table_fires(j->table, DR_SQL_ON_DELETE));
    bool is_part_purged = s->other_tables != NULL;
    for (size_t k = 0; k < json_array_size(parts); k++) {
        is_part_purged = is_part_purged ||
                         strcmp(json_string_value(json_array_get(parts, k)), j->table->name) == 0;
    }
    return !is_at(j, i + 1, ".") && (selection_is_name(j->tokens.at[i], j->table->name) ||
                                     is_listed(s->other_tables, j->tokens.at[i]) ||
                                     (is_part_purged && is_doubted(j, "part", i)) ||
                                     (runs_triggers && is_at(j, i - 1, "from table in") &&
                                      selection_is_word(j->tokens.at[i])));
}

/* ---- terms that the purge cannot make false ---- */

/* NOT EXISTS (SELECT ...) or a NOT IN (SELECT b ...), with a subquery that only filters. */
static bool stays_true(const struct judge *j, struct term t)
{
    const long open = j->tokens.partner[t.upto - 1];
    const struct term query = {open + 1, t.upto - 1};
    if (!is_at(j, open, "(") || count_words(j, t, "select") != 1 ||
        !is_at(j, query.from, "select") ||
        count_words(j, query, "group having left right full except table") > 0 ||
        count_words(j, (struct term){query.from, find_outer(j, query, "from")}, "(") > 0) {
        return false;
    }
    if (is_at(j, open - 1, "exists")) {
        return open - 2 == t.from && is_at(j, t.from, "not");
    }
    return is_at(j, open - 1, "in") && is_at(j, open - 2, "not") &&
           (open - 3 == t.from || (open - 5 == t.from && is_at(j, t.from + 1, ".")));
}

/* Whether TABLE.KEY stands at `key`, and COLUMN or ALIAS.COLUMN on the other side of the = at `i`,
 * with nothing else up to the next AND. */
static bool is_join_at(const struct judge *j, long i, const json_t *link)
{
    const struct dr_sql_token *at = j->tokens.at;
    const long left = i - (is_at(j, i - 2, ".") ? 3 : 1);
    const long right = i + (is_at(j, i + 2, ".") ? 3 : 1);
    const char *column = json_string_value(json_array_get(link, 0));
    const char *key = json_string_value(json_array_get(link, 1));
    const bool is_left_ours = left < i - 1 && selection_is_name(at[left], j->table->name);
    const bool is_right_ours = right > i + 1 && selection_is_name(at[i + 1], j->table->name);
    return is_left_ours != is_right_ours && is_at(j, left - 1, "where and") &&
           is_at(j, right + 1, ") and order") &&
           selection_is_name(at[is_left_ours ? i - 1 : right], key) &&
           selection_is_name(at[is_left_ours ? right : i - 1], column);
}

/* The term's one subquery reads only the row's own children, which go together with the row. */
static bool reads_own_children(const struct judge *j, struct term t)
{
    long first = t.from;
    while (first < t.upto && !is_at(j, first, "select")) {
        first++;
    }
    if (count_words(j, t, "select table") != 1 || !is_at(j, first - 1, "(") || first == t.from) {
        return false;
    }
    const struct term query = {first, j->tokens.partner[first - 1]};
    const long from = find_outer(j, query, "from");
    const long where = find_outer(j, query, "where");
    const char *child = NULL;
    const json_t *link = NULL;
    if (where - from < 2 || where - from > 4 || is_at(j, from + 2, ", . (") ||
        find_outer(j, query, "or xor | case between union except intersect") < query.upto) {
        return false;
    }
    json_object_foreach((json_t *)j->selection->own_children, child, link)
    {
        for (long i = where; selection_is_name(j->tokens.at[from + 1], child) && i < query.upto;) {
            i = find_outer(j, (struct term){i + 1, query.upto}, "=");
            if (i < query.upto && is_join_at(j, i, link)) {
                return true;
            }
        }
    }
    return false;
}

/* ---- terms ---- */

static void note_why(struct judge *j, const char *what, long i)
{
    const struct dr_sql_token t = j->tokens.at[i];
    if (j->verdict->why == NULL) {
        j->verdict->why = dr_arena_printf(j->arena, "%s %.*s", what, (int)t.len, t.at);
    }
}

/* Whether the term may be asked again when its row is deleted. */
static bool may_ask_again(struct judge *j, struct term t)
{
    const bool is_query = has_subquery(j, t);
    long shrinking = -1;
    for (long i = t.from; i < t.upto; i++) {
        if (is_unsteady_call(j, i) || has_unsteady_operator(j, i) || is_reset(j, i, is_query) ||
            (is_query && is_opaque(j, i)) ||
            (j->table->dialect == DR_SQL_POSTGRES && is_at(j, i, "ctid"))) {
            note_why(j, "the expression uses", i);
            return false;
        }
        shrinking = shrinking < 0 && is_query && may_shrink(j, i) ? i : shrinking;
    }
    if (shrinking < 0) {
        return true;
    }
    note_why(j, "the expression reads", shrinking);
    /* Without a key MySQL would have to read the table in its own DELETE, which it refuses. */
    return (j->table->key.count > 0 || j->table->dialect != DR_SQL_MARIADB) &&
           (stays_true(j, t) || reads_own_children(j, t));
}

static void judge_term(struct judge *j, struct term t)
{
    struct selection_verdict *v = j->verdict;
    const struct dr_sql_token *at = j->tokens.at;
    const bool is_asked_again = may_ask_again(j, t);
    bool has_text = false;
    bool has_other = false;
    for (long i = t.from; i < t.upto; i++) {
        has_other =
            has_other || isdigit((unsigned char)at[i].at[0]) ||
            (is_at(j, i + 1, "(") && selection_is_word(at[i]) && !selection_is_keyword(at[i]));
        for (uint32_t k = 0; selection_is_word(at[i]) && k < j->table->column_count; k++) {
            const struct dr_sql_column *c = &j->table->column[k];
            if (selection_is_name(at[i], c->name)) {
                has_text = has_text || c->logical == DR_LOGICAL_TEXT;
                v->is_watched[k] |= !is_asked_again && !is_reset(j, i, false);
            }
        }
    }
    v->may_convert = v->may_convert || (has_text && (has_other || t.upto - t.from <= 2));
    if (is_asked_again) {
        const char *end = at[t.upto - 1].at + at[t.upto - 1].len;
        dr_str_addf(&v->asked_again, "%s(%.*s)", v->asked_again.len > 0 ? " AND " : "",
                    (int)(end - at[t.from].at), at[t.from].at);
    }
}

/* With OR, CASE or brackets outside of parentheses, the whole is one term. */
static void judge_terms(struct judge *j, struct term all, int nesting)
{
    const bool is_mariadb = j->table->dialect == DR_SQL_MARIADB;
    if (all.from >= all.upto) {
        return;
    }
    if (nesting == NESTING_MAX ||
        find_outer(j, all, is_mariadb ? "or xor | case select" : "or case select [") < all.upto) {
        judge_term(j, all);
        return;
    }
    long at = find_outer(j, all, "and between");
    if (at == all.upto && j->tokens.partner[all.from] == all.upto - 1 && is_at(j, all.from, "(")) {
        judge_terms(j, (struct term){all.from + 1, all.upto - 1}, nesting + 1);
        return;
    }
    for (long from = all.from, betweens = 0;;
         at = find_outer(j, (struct term){at + 1, all.upto}, "and between")) {
        if (at < all.upto && (is_at(j, at, "between") || betweens > 0)) {
            betweens += is_at(j, at, "between") ? 1 : -1;
            continue;
        }
        judge_terms(j, (struct term){from, at},
                    from == all.from && at == all.upto ? NESTING_MAX : nesting + 1);
        if (at == all.upto) {
            return;
        }
        from = at + 1;
    }
}

/* ---- the catalog ---- */

static enum dr_code take_doubt(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    char what[sizeof "function"] = "";
    memcpy(what, v[0].data, v[0].len < sizeof what ? v[0].len : 0);
    if (json_object_get(arg, what) == NULL) {
        (void)json_object_set_new(arg, what, json_array());
    }
    return dr_json_add(json_object_get(arg, what), json_stringn_nocheck(v[1].data, v[1].len), err);
}

static enum dr_code read_doubts(struct dr_sqldb *db, struct judge *j, struct dr_err *err)
{
    const enum dr_dialect dialect = j->table->dialect;
    DR_AUTO(str) struct dr_str words = {0};
    if (dialect != DR_SQL_POSTGRES && !has_subquery(j, (struct term){0, j->tokens.count})) {
        return DR_OK;
    }
    dr_str_add(&words, j->table->name);
    for (long i = 0; i < j->tokens.count; i++) {
        const struct dr_sql_token t = j->tokens.at[i];
        const bool is_wanted = selection_is_word(t) ||
                               (ispunct((unsigned char)t.at[0]) && strchr("',", t.at[0]) == NULL);
        for (size_t k = 0; is_wanted && k < t.len; k += 1U + (k > 0 && t.at[k] == '"')) {
            dr_str_addc(&words, t.at[k]);
        }
    }
    const struct dr_value param = {.type = DR_V_TEXT, .data = words.data, .len = words.len};
    const char *sql = dialect == DR_SQL_POSTGRES  ? postgres_doubts_sql
                      : dialect == DR_SQL_MARIADB ? mariadb_doubts_sql
                                                  : sqlite_doubts_sql;
    return dr_sqldb_query(db, sql, &param, 1, take_doubt, j->doubts, err);
}

enum dr_code selection_judge(struct dr_sqldb *db, const struct dr_sql_selection *s,
                             const struct dr_sql_table *t, struct dr_arena *a,
                             struct selection_verdict *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *doubts = json_object();
    struct judge j = {.selection = s, .table = t, .arena = a, .verdict = out, .doubts = doubts};
    selection_tokens_read(s->where, a, &j.tokens);
    DR_TRY(read_doubts(db, &j, err));
    judge_terms(&j, (struct term){0, j.tokens.count}, 0);
    return DR_OK;
}
