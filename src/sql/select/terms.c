/* SPDX-License-Identifier: Apache-2.0 */
/* Splits an expression at its outer ANDs, and judges each term: can the purge itself, or chance,
 * change its value? What is not known to be steady is taken to be unsteady. Planning thread. */
#include <ctype.h>
#include <string.h>
#include <strings.h>
#include <text/sql/select/mariadb_doubts.sql.h>
#include <text/sql/select/mariadb_routines.sql.h>
#include <text/sql/select/mariadb_view.sql.h>
#include <text/sql/select/mysql_view.sql.h>
#include <text/sql/select/postgres_doubts.sql.h>
#include <text/sql/select/postgres_relatives.sql.h>
#include <text/sql/select/postgres_routines.sql.h>
#include <text/sql/select/sqlite_doubts.sql.h>

#include "base/array.h"
#include "base/words.h"
#include "sql/db/script.h"
#include "sql/rows/effects.h"
#include "sql/select/select_private.h"

enum { VIEWS_MAX = 16 };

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
    "uuid_to_bin week weekday year yearweek "
    /* Windows are judged by themselves, and only a view can still read the clock. */
    "over row_number rank dense_rank lag lead first_value last_value lateral "
    "now curdate current_timestamp utc_date utc_timestamp";

struct judge {
    const struct dr_sql_selection *selection;
    const struct dr_sql_table *table;
    struct dr_arena *arena;
    const char *text; /* the expression, followed by the definitions of its views */
    struct selection_tokens tokens;
    json_t *doubts; /* lists of names by what they are, as the .sql files give them */
    struct selection_verdict *verdict;
    /* Of a mask or an update: */
    struct dr_sql_changes changes;
    const char *relatives;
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
static long count_words(const struct judge *j, struct span t, const char *words)
{
    long count = 0;
    for (long i = t.from; i < t.upto; i++) {
        count += is_at(j, i, words) && !is_at(j, i - 1, ".");
    }
    return count;
}

/* ---- what a token may stand for ---- */

static bool is_unsteady_call(const struct judge *j, long i)
{
    const bool is_call = is_at(j, i + 1, "(") && selection_is_word(j->tokens.at[i]) &&
                         !(is_at(j, j->tokens.partner[i + 1] + 1, "as") && /* WITH a(b) AS (...) */
                           is_at(j, j->tokens.partner[i + 1] + 2, "("));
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
    DR_JSON_EACH (name, json_object_get(j->doubts, "operator")) {
        if (strncmp(j->tokens.at[i].at, json_string_value(name), json_string_length(name)) == 0) {
            return true;
        }
    }
    return false;
}

/* A column that the purge may set to NULL: of its own table, or of any in a subquery. A proof
 * looks after a child's only link itself. */
static bool is_reset(const struct judge *j, long i, bool is_query, bool is_proof)
{
    DR_JSON_EACH (pair, j->selection->reset_columns) {
        const char *table = json_string_value(json_array_get(pair, 0));
        if (!selection_is_name(j->tokens.at[i], json_string_value(json_array_get(pair, 1)))) {
            continue;
        }
        const json_t *link =
            selection_only_link(j->selection->links, (struct dr_sql_token){table, strlen(table)});
        const bool is_tied = is_proof && link != NULL && !dr_json_get_flag(link, "deletes");
        if (strcasecmp(table, j->table->name) == 0 ||
            (is_query && !is_tied && dr_sql_has_name(j->text, table))) {
            return true;
        }
    }
    return false;
}

/* SQLite's "a IN t". */
static bool is_in_table(const struct judge *j, long i)
{
    return j->table->dialect == DR_SQL_SQLITE && is_at(j, i, "in") && !is_at(j, i + 1, "(");
}

static bool is_unsteady(const struct judge *j, long i)
{
    return is_unsteady_call(j, i) || has_unsteady_operator(j, i) ||
           (j->table->dialect == DR_SQL_POSTGRES && is_at(j, i, "ctid"));
}

static bool has_subquery(const struct judge *j, struct span t)
{
    for (long i = t.from; i < t.upto; i++) {
        if (is_at(j, i, "select table") || is_in_table(j, i)) {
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

/* ---- what a mask or an update changes ---- */

static bool is_among(const struct judge *j, long i, const char *names)
{
    return selection_is_word(j->tokens.at[i]) &&
           dr_sql_has_name(dr_or_empty(names), dr_sql_token_name(j->tokens.at[i], j->arena));
}

static bool is_own_table(const struct judge *j, long i)
{
    return selection_is_name(j->tokens.at[i], j->table->name)
               ? !is_at(j, i - 1, ".") || selection_is_name(j->tokens.at[i - 2], j->table->schema)
               : is_among(j, i, j->relatives);
}

static bool is_alias(const struct judge *j, long i)
{
    return selection_is_word(j->tokens.at[i]) && !selection_is_keyword(j->tokens.at[i]) &&
           !is_at(j, i,
                  "left right full inner cross straight_join group order limit offset fetch window "
                  "into loop for use force ignore indexed partition tablesample");
}

/* Whether the token is a table that triggers write, or the job's own in a query that reads a
 * changed column of it. */
static bool reads_changed(const struct judge *j, long table)
{
    if (!is_at(j, table - 1, "from join straight_join table only in update , ( .") ||
        is_at(j, table + 1, ".")) {
        return false;
    }
    const struct dr_sql_token t = j->tokens.at[table];
    if (j->table->dialect == DR_SQL_SQLITE && *t.at == '\'') { /* it takes a string for a name */
        return is_at(j, table - 1, ", (")
                   ? t.len == strlen(j->table->name) + 2 &&
                         strncasecmp(t.at + 1, j->table->name, t.len - 2) == 0
                   : !is_at(j, table - 2, "distinct");
    }
    const bool is_written = j->changes.tables == NULL ? is_at(j, table - 1, "from join")
                                                      : is_among(j, table, j->changes.tables);
    if (is_written || !is_own_table(j, table)) {
        return is_written;
    }
    const long next = table + 1 + is_at(j, table + 1, "as");
    const bool has_alias = is_alias(j, next);
    bool reads = *j->tokens.at[next].at == '\''; /* such aliases are not followed: t 'x', (t) x */
    long open = table;
    while (open >= 0 && (j->tokens.partner[open] <= table || !is_at(j, open + 1, "select with"))) {
        const long end = j->tokens.partner[open--] + 1;
        reads |= end > table + 1 && (is_at(j, end, "as") || is_alias(j, end));
    }
    const char *alias = dr_sql_token_name(j->tokens.at[has_alias ? next : table], j->arena);
    const long upto = open >= 0 ? j->tokens.partner[open] : j->tokens.count;
    for (long i = open + 1; !reads && i < upto; i++) {
        const bool is_whole_row = is_at(j, i, "natural table") || is_at(j, table - 1, "in") ||
                                  (is_at(j, i, "*") && is_at(j, i + 1, "from into , )") &&
                                   !is_at(j, i - 1, "(") && !is_at(j, i - 3, "exists")) ||
                                  (i == next ? has_alias && is_at(j, i + 1, "(")
                                             : selection_is_name(j->tokens.at[i], alias) &&
                                                   i != table && !is_at(j, i - 1, "from join"));
        reads = (is_whole_row || (is_among(j, i, j->changes.columns) && !is_at(j, i - 1, "as") &&
                                  !is_at(j, i + 1, "("))) &&
                !is_at(j, i + 1, ".") &&
                (!is_at(j, i - 1, ".") || selection_is_name(j->tokens.at[i - 2], alias));
    }
    return reads;
}

/* In a subquery: a table that may lose rows. */
static bool may_shrink(const struct judge *j, long i)
{
    const struct dr_sql_selection *s = j->selection;
    const json_t *parts = json_object_get(j->doubts, "part");
    const bool runs_triggers =
        s->allows_triggers && s->mask == NULL &&
        (s->other_tables != NULL || dr_sql_table_fires(j->table, DR_SQL_ON_DELETE));
    const bool is_part_purged = s->other_tables != NULL || dr_json_lists(parts, j->table->name);
    return !is_at(j, i + 1, ".") && (selection_is_name(j->tokens.at[i], j->table->name) ||
                                     is_listed(s->other_tables, j->tokens.at[i]) ||
                                     (is_part_purged && is_doubted(j, "part", i)) ||
                                     (runs_triggers && is_at(j, i - 1, "from join table in") &&
                                      selection_is_word(j->tokens.at[i])));
}

/* ---- terms that the purge cannot make false ---- */

/* NOT EXISTS (SELECT ...) or a NOT IN (SELECT b ...), with a subquery that only filters. */
static bool stays_true(const struct judge *j, struct span t)
{
    const long open = j->tokens.partner[t.upto - 1];
    const struct span query = {open + 1, t.upto - 1};
    if (!is_at(j, open, "(") || count_words(j, t, "select") != 1 ||
        !is_at(j, query.from, "select") ||
        count_words(j, query, "group having left right full except table") > 0 ||
        count_words(j, (struct span){query.from, selection_find_outer(&j->tokens, query, "from")},
                    "(") > 0) {
        return false;
    }
    if (is_at(j, open - 1, "exists")) {
        return open - 2 == t.from && is_at(j, t.from, "not");
    }
    return is_at(j, open - 1, "in") && is_at(j, open - 2, "not") &&
           (open - 3 == t.from || (open - 5 == t.from && is_at(j, t.from + 1, ".")));
}

static void assign_roles(const struct judge *j, struct selection_role *role)
{
    for (long i = 0; i < j->tokens.count; i++) {
        role[i].is_unsteady = is_unsteady(j, i) || is_reset(j, i, true, true) || is_in_table(j, i);
        role[i].changes = j->selection->mask != NULL ? reads_changed(j, i) : may_shrink(j, i);
        role[i].is_opaque = is_opaque(j, i) || (is_at(j, i - 1, ".") && is_opaque(j, i - 2));
    }
}

/* ---- terms ---- */

void selection_note_asked(struct selection_verdict *v, struct span term)
{
    dr_str_add(&v->asked_again, v->asked_again.len > 0 ? " AND (" : "(");
    selection_add_span(&v->tokens, term, &v->asked_again);
    dr_str_addc(&v->asked_again, ')');
}

/* Chance, variables and the row's own columns do not depend on what others write elsewhere. */
static bool may_read_rows(const struct judge *j, struct span t)
{
    bool may_read = has_subquery(j, t);
    for (long i = t.from; i < t.upto; i++) {
        may_read |= is_unsteady(j, i) && !is_at(j, i - 1, "@") &&
                    !is_at(j, i, "ctid rand random randomblob sleep pg_sleep uuid gen_random_uuid");
    }
    return may_read;
}

/* For a term that the purge or chance seems able to change. True if it is simply asked again. */
static bool prove(struct judge *j, struct span t, bool may_stay_true, const char *doubt)
{
    struct selection_verdict *v = j->verdict;
    /* Without a key MySQL would have to read the table in its own DELETE, which it refuses. */
    const bool may_ask = j->table->key.count > 0 || j->table->dialect != DR_SQL_MARIADB;
    if (may_ask && may_stay_true && stays_true(j, t)) {
        return true;
    }
    struct selection_proof p = {.table = j->table,
                                .links = j->selection->links,
                                .tokens = &j->tokens,
                                .role = v->role,
                                .arena = j->arena,
                                .is_grouped = v->is_grouped};
    selection_prove(&p, t);
    const bool is_proven = may_ask && !p.is_unknown && !p.reads_others;
    if (is_proven && !p.may_be_slow) {
        return true;
    }
    const bool is_tried = j->table->key.count > 0 || j->table->dialect == DR_SQL_SQLITE;
    if (is_tried) {
        DR_ARRAY_GROW_IN(j->arena, v->costly, v->costly_count, v->costly_room);
        v->costly[v->costly_count++] = (struct selection_costly){t, !p.is_unknown, is_proven};
    }
    v->unchecked = v->unchecked == NULL && !(is_proven && is_tried) ? doubt : v->unchecked;
    return false;
}

/* Whether the term may be asked again as it stands when its row is deleted. */
static bool may_ask_again(struct judge *j, struct span t)
{
    const bool is_query = has_subquery(j, t);
    long used = -1, read = -1;
    bool only_shrinks = true;
    for (long i = t.from; used < 0 && i < t.upto; i++) {
        if (is_unsteady(j, i) || is_reset(j, i, is_query, false) || (is_query && is_opaque(j, i))) {
            used = i;
        }
        only_shrinks &= j->selection->mask == NULL || !j->verdict->role[i].changes;
        read = read < 0 && is_query && (may_shrink(j, i) || !only_shrinks) ? i : read;
    }
    if (used < 0 && read < 0) {
        return true;
    }
    const struct dr_sql_token word = j->tokens.at[used < 0 ? read : used];
    const char *doubt =
        dr_arena_printf(j->arena, "%s %.*s", used < 0 ? "reads" : "uses", (int)word.len, word.at);
    if (j->verdict->why == NULL) {
        j->verdict->why = dr_arena_printf(j->arena, "the expression %s", doubt);
    }
    return (j->selection->mask != NULL && is_at(j, t.from + 3, DR_SQL_PARTNER)) ||
           (may_read_rows(j, t) && prove(j, t, used < 0 && only_shrinks, doubt));
}

static void judge_term(struct judge *j, struct span t)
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
                v->is_watched[k] |= !is_asked_again && !is_reset(j, i, false, false);
            }
        }
    }
    v->may_convert = v->may_convert || (has_text && (has_other || t.upto - t.from <= 2));
    if (is_asked_again) {
        selection_note_asked(v, t);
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
    if (dialect != DR_SQL_POSTGRES && !has_subquery(j, (struct span){0, j->tokens.count})) {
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

/* "[(COLUMNS)] AS (QUERY)" for the view whose name ends at `i`; NULL if the login cannot see it. */
static const char *read_view(struct dr_sqldb *db, const struct judge *j, long i)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, j->arena, NULL);
    DR_AUTO(str) struct dr_str text = {0};
    const bool has_schema = is_at(j, i - 1, ".");
    const char *sql = NULL;
    selection_add_span(&j->tokens, (struct span){has_schema ? i - 2 : i, i + 1}, &text);
    dr_sql_bind_text(&x, x.is_pg ? text.data : dr_sql_token_name(j->tokens.at[i], j->arena));
    if (x.is_pg) {
        sql = dr_sql_string(&x, "SELECT 'AS ' || pg_get_viewdef(to_regclass(?::text), true)");
    } else if (x.dialect == DR_SQL_SQLITE) {
        sql = dr_sql_string(
            &x, "SELECT sql FROM sqlite_master WHERE type = 'view' AND name = ? COLLATE NOCASE");
    } else {
        dr_sql_bind_text(&x, has_schema ? dr_sql_token_name(j->tokens.at[i - 2], j->arena) : "");
        sql = dr_sql_string(&x, "%s",
                            dr_sqldb_info(db)->is_mysql ? mysql_view_sql : mariadb_view_sql);
    }
    const struct dr_sql_reading reading = {.dialect = x.dialect, .quotes_enclose_names = true};
    if (sql == NULL || dr_sql_translate(&reading, "", sql, j->arena, &sql, NULL) != DR_OK) {
        return NULL;
    }
    struct selection_tokens t;
    selection_tokens_read(sql, j->arena, &t);
    const long as = selection_find_outer(&t, (struct span){0, t.count}, "as");
    dr_str_clear(&text);
    selection_add_span(&t, (struct span){selection_find_outer(&t, (struct span){0, as}, "("), as},
                       &text);
    return dr_sql_format(&x, "%s AS (%s)", dr_str_text(&text), t.at[as + 1].at);
}

static void *alloc_zeroed(struct dr_arena *a, size_t bytes)
{
    return memset(dr_arena_alloc(a, bytes), 0, bytes);
}

static enum dr_code read_changes(struct dr_sqldb *db, struct judge *j, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, j->arena, err);
    if (x.is_pg && json_object_size(j->doubts) > 0) {
        dr_sql_bind_text(&x, j->table->quoted);
        j->relatives = dr_sql_string(&x, "%s", postgres_relatives_sql);
    }
    DR_TRY(x.rc);
    return dr_sql_find_changes(db, j->table, j->selection->mask, j->arena, &j->changes, err);
}

/* Appends the definitions of the views to the tokens, and gives each token its role. */
static enum dr_code read_roles(struct dr_sqldb *db, struct judge *j, struct dr_err *err)
{
    long name[VIEWS_MAX], definition[VIEWS_MAX];
    size_t count = 0;
    DR_TRY(read_doubts(db, j, err));
    for (long i = 0; i < j->tokens.count && count < VIEWS_MAX; i++) {
        const bool is_view =
            is_doubted(j, "view", i) && is_at(j, i - 1, "from join , ( .") && !is_at(j, i + 1, ".");
        const char *view = is_view ? read_view(db, j, i) : NULL;
        if (view != NULL) {
            name[count] = i;
            definition[count++] = j->tokens.count + 1;
            j->text = dr_arena_printf(j->arena, "%s , %s", j->text, view);
            selection_tokens_read(j->text, j->arena, &j->tokens);
            (void)json_object_clear(j->doubts);
            DR_TRY(read_doubts(db, j, err));
        }
    }
    struct selection_verdict *v = j->verdict;
    v->tokens = j->tokens;
    v->has_views = count > 0;
    v->is_grouped = alloc_zeroed(j->arena, j->table->column_count + 1);
    v->role = alloc_zeroed(j->arena, ((size_t)j->tokens.count + 1) * sizeof *v->role);
    DR_TRY(j->selection->mask != NULL ? read_changes(db, j, err) : DR_OK);
    assign_roles(j, v->role);
    for (size_t k = 0; k < count; k++) {
        v->role[name[k]].definition = definition[k];
    }
    return DR_OK;
}

enum dr_code selection_judge(struct dr_sqldb *db, const struct dr_sql_selection *s,
                             const struct dr_sql_table *t, struct dr_arena *a,
                             struct selection_verdict *out, struct dr_err *err)
{
    DR_AUTO(json) json_t *doubts = json_object();
    struct judge j = {.selection = s, .table = t, .arena = a, .verdict = out, .doubts = doubts};
    selection_tokens_read(s->where, a, &j.tokens);
    j.text = s->where;
    const struct spans terms =
        selection_split(&j.tokens, (struct span){0, j.tokens.count}, t->dialect, a);
    DR_TRY(read_roles(db, &j, err));
    for (size_t i = 0; i < terms.count; i++) {
        judge_term(&j, terms.at[i]);
    }
    if (out->costly_count > 0) {
        selection_mark_new_rows(db, s->links, t, a, out);
    }
    return DR_OK;
}

/* ---- the values of an update ---- */

/* Whether a stored function, or what it calls in turn, may read what the update changes. Its code
 * is in any language, so only the words count. */
static bool calls_reader(struct dr_sql_script *x, struct judge j, const char *name)
{
    const char *code = name;
    for (const char *known = ""; x->dialect != DR_SQL_SQLITE && strlen(code) > strlen(known);) {
        known = code;
        code = name;
        dr_sql_bind_text(x, known);
        const struct dr_sql_rows rows =
            dr_sql_query(x, "%s", x->is_pg ? postgres_routines_sql : mariadb_routines_sql);
        for (size_t k = 0; k < rows.count; k++) {
            if (dr_sql_has_name(known, dr_sql_cell(&rows, k, 0))) {
                code = dr_sql_format(x, "%s %s", code, dr_sql_cell(&rows, k, 1));
            }
        }
    }
    bool is_unsafe = false;
    selection_tokens_read(code + strlen(name), j.arena, &j.tokens);
    for (long i = 0; i < j.tokens.count; i++) {
        is_unsafe |= is_at(&j, i, "execute") || reads_changed(&j, i);
    }
    return is_unsafe;
}

enum dr_code selection_judge_values(const struct dr_sql_set *s, const char *text, const char *mask,
                                    const char **why_out, struct dr_err *err)
{
    *why_out = NULL;
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, s->arena, err);
    const struct dr_sql_selection update = {.mask = mask};
    DR_AUTO(json) json_t *doubts = json_object();
    struct selection_verdict v = {0};
    struct judge j = {&update, s->table, s->arena, text, .doubts = doubts, .verdict = &v};
    selection_tokens_read(text, s->arena, &j.tokens);
    const struct span all = {0, j.tokens.count};
    DR_TRY(read_roles(s->db, &j, err));
    for (long i = 0; i < j.tokens.count; i++) {
        v.role[i].is_unsteady = is_in_table(&j, i); /* chance does not depend on the batches */
    }
    struct selection_proof p = {j.table, NULL,    &j.tokens,
                                v.role,  j.arena, .is_grouped = v.is_grouped};
    selection_prove(&p, all);
    for (long i = 0; dr_sql_ok(&x) && i < j.tokens.count; i++) {
        const char *name = dr_sql_token_name(j.tokens.at[i], j.arena);
        const bool is_mysql = s->dialect == DR_SQL_MARIADB;
        const char *why =
            v.role[i].changes && (p.is_unknown || p.reads_others)
                ? "is read while the update changes it"
            : is_mysql && is_doubted(&j, "view", i) && is_at(&j, i - 1, "from join , .") &&
                    !is_at(&j, i + 1, ".") && v.role[i].definition == 0
                ? "is a view whose definition this login may not see"
            : is_unsteady_call(&j, i) && calls_reader(&x, j, name)
                ? "may read what the update changes, or has code that drover cannot read"
                : NULL;
        if (is_mysql && is_at(&j, i - 1, "@") && !is_at(&j, i, "@") && !is_at(&j, i - 2, "@")) {
            dr_sql_fail(&x, DR_REFUSED,
                        "set: %s is a user variable, which has no value here; write its value, or "
                        "set it in a file for drover sql run",
                        name);
        } else if (why != NULL && *why_out == NULL) {
            *why_out = dr_sql_format(&x, "%s %s", name, why);
        }
    }
    return x.rc;
}
