/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites an expression so that it means the same in the statement of another session, whatever
 * search path and time zone that has. Only the server knows what a token stands for, so each change
 * is tried on it. Runs on the connection's thread. */
#include <fnmatch.h>
#include <string.h>
#include <text/sql/select/mariadb_visible.sql.h>
#include <text/sql/select/postgres_visible.sql.h>

#include "sql/select/select_private.h"
#include "sql/table/columns.h"

constexpr int TRIES_MAX = 5000;
constexpr size_t TIME_BYTES_MAX = 60;

static bool is_named(const struct dr_syntax *k, long i, const char *name)
{
    return *dr_syntax_token(k, i).at != '\'' && dr_syntax_is_named(k, i, name);
}

/* `or_dates`: or has any date or time. */
static bool may_use_zone(const struct dr_sql_table *t, const struct dr_syntax *k, bool or_dates)
{
    static const char words[] =
        "select table timestamptz tstzrange timetz zone to_timestamp from_unixtime unix_timestamp";
    bool uses_zone = false;
    for (long i = 0; !uses_zone && i < k->count; i++) {
        const bool is_call = dr_syntax_is(k, i, ".") && dr_syntax_is(k, i + 2, "(");
        uses_zone = is_call || dr_sql_token_is(k->token[i], words);
        for (const struct dr_sql_column *c = t->column; c < t->column + t->column_count; c++) {
            const bool is_zoned =
                c->logical == DR_LOGICAL_TIMESTAMPTZ || strstr(c->base_type, "tz");
            const bool is_date = c->logical == DR_LOGICAL_TIMESTAMP ||
                                 strstr(c->base_type, "date") || strstr(c->base_type, "ts");
            uses_zone |= (is_zoned || (or_dates && is_date)) && is_named(k, i, c->name);
        }
    }
    return uses_zone && t->dialect != DR_SQL_SQLITE; /* whose fixed expressions name their zone */
}

/* ---- names and literals ---- */

struct qualifying {
    const struct dr_sql_moment *moment;
    struct dr_arena *arena;
    struct dr_syntax tokens;
    json_t *visible; /* [NAME, SCHEMA] */
    struct dr_str out, tried;
    unsigned tries;
};

static enum dr_code take_visible(void *arg, const struct dr_value *v, uint32_t count,
                                 struct dr_err *err)
{
    return dr_json_add(
        arg, json_pack("[s%s%]", v[0].data, (size_t)v[0].len, v[1].data, (size_t)v[1].len), err);
}

/* A statement that the server rejects is an answer. */
static enum dr_code ignore_error(enum dr_code rc)
{
    return rc != DR_OK && dr_code_retry(rc) == DR_RETRY_NEVER ? DR_OK : rc;
}

/* Would the server accept the expression with `text` in place of token i? */
static enum dr_code try_instead(struct qualifying *x, long i, const char *text, bool *out,
                                struct dr_err *err)
{
    const struct dr_sql_clock *clock = &x->moment->clock;
    if (++x->tries > TRIES_MAX) {
        return dr_fail(err, DR_INPUT, "where: more than %d times and names of tables",
                       TRIES_MAX / 2);
    }
    dr_str_clear(&x->tried);
    dr_str_addf(&x->tried, "%s%s%s", dr_str_text(&x->out), text,
                x->tokens.token[i].at + x->tokens.token[i].len);
    return ignore_error(clock->accepts(clock->arg, x->tried.data, out, err));
}

/* Whether the expression defines the name itself, as in WITH name AS (...). */
static bool is_defined(const struct dr_syntax *k, const char *name)
{
    DR_NODE_ALL (n, k->root) {
        if (n->kind == DR_NODE_CTE && dr_syntax_is_named(k, n->name, name)) {
            return true;
        }
    }
    return false;
}

/* With a schema in front of it, a column or an alias is not accepted. */
static enum dr_code qualify_name(struct qualifying *x, long i, struct dr_str *text,
                                 bool *is_good_out, struct dr_err *err)
{
    const struct dr_syntax *k = &x->tokens;
    for (size_t n = 0; !*is_good_out && n < json_array_size(x->visible); n++) {
        const json_t *one = json_array_get(x->visible, n);
        const char *name = json_string_value(json_array_get(one, 0));
        if (is_named(k, i, name) && !dr_syntax_is(k, i - 1, ".") && !dr_syntax_is(k, i + 1, ".") &&
            !is_defined(k, name)) {
            dr_str_clear(text);
            dr_sql_quote_name(text, json_string_value(json_array_get(one, 1)));
            dr_str_addf(text, ".%.*s", (int)k->token[i].len, k->token[i].at);
            DR_TRY(try_instead(x, i, dr_str_text(text), is_good_out, err));
        }
    }
    return DR_OK;
}

/* Appends a time without an offset in ISO form, with the offset that the zone has then. The query
 * fails for anything else. */
static enum dr_code add_time(struct qualifying *x, const char *time, struct dr_str *text,
                             struct dr_err *err)
{
    if (strlen(time) > TIME_BYTES_MAX || strchr(time, '\\') != nullptr ||
        fnmatch("*@([12][0-9][0-9][0-9]|[0-9][-/.]+([0-9])[-/.][0-9])*", time, FNM_EXTMATCH) != 0) {
        return DR_OK;
    }
    const char *sql =
        dr_arena_printf(x->arena,
                        "SELECT local || CASE WHEN shift < '0' THEN '' ELSE '+' END || shift FROM "
                        "(VALUES ('%s'::timestamp, '%s'::timestamptz)) v(local, at), "
                        "LATERAL (SELECT local - (at AT TIME ZONE 'UTC') AS shift) s WHERE '%s "
                        "+00'::timestamptz IS NOT NULL",
                        time, time, time);
    return ignore_error(dr_sql_query_in(x->moment->db, x->moment->clock.zone, nullptr, sql,
                                        dr_sql_take_text, text, err));
}

/* PostgreSQL reads a literal with the session's zone and DateStyle. It ignores an offset where
 * the type has none, so only texts must stay as they are. A range or an array has several times. */
static enum dr_code qualify_times(struct qualifying *x, long i, struct dr_str *text,
                                  bool *is_good_out, struct dr_err *err)
{
    const struct dr_sql_token literal = x->tokens.token[i];
    const char *ends = strchr("[({", literal.at[1]) != nullptr ? "'[](){},\"" : "'";
    enum dr_code rc = DR_OK;
    DR_AUTO(str)
    struct dr_str garbled = {}; /* with a letter for each time, which only a text accepts */
    bool is_text = true;
    bool has_time = false;
    for (const char *at = literal.at; rc == DR_OK && at < literal.at + literal.len;) {
        const size_t len = strcspn(at, ends);
        const char *piece = dr_arena_printf(x->arena, "%.*s", (int)len, at);
        const size_t before = text->len;
        rc = add_time(x, piece, text, err);
        const bool is_time = text->len > before;
        has_time = has_time || is_time;
        dr_str_addn(text, at, is_time ? 0 : len);
        dr_str_addf(&garbled, "%s%c", is_time ? "q" : piece, at[len]);
        dr_str_addc(text, at[len]);
        at += len + 1;
    }
    DR_TRY(rc);
    if (has_time && !dr_syntax_is(&x->tokens, i - 2, "to_date to_timestamp")) {
        DR_TRY(try_instead(x, i, garbled.data, &is_text, err));
    }
    return is_text ? DR_OK : try_instead(x, i, dr_str_text(text), is_good_out, err);
}

enum dr_code dr_sql_qualify(const struct dr_sql_moment *m, const struct dr_sql_table *t,
                            const char **text, struct dr_arena *a, struct dr_err *err)
{
    if (t->dialect == DR_SQL_SQLITE) {
        return DR_OK;
    }
    const bool is_postgres = t->dialect == DR_SQL_POSTGRES;
    const struct dr_value param = {.type = DR_V_TEXT, .data = *text, .len = strlen(*text)};
    struct qualifying x = {.moment = m, .arena = a, .visible = json_array()};
    DR_AUTO(str) struct dr_str instead = {};
    x.tokens = dr_syntax_of(t->dialect, *text, a);
    const bool has_times = is_postgres && may_use_zone(t, &x.tokens, true);
    enum dr_code rc =
        dr_sqldb_query(m->db, is_postgres ? postgres_visible_sql : mariadb_visible_sql, &param, 1,
                       take_visible, x.visible, err);
    for (long i = 0; rc == DR_OK && i < x.tokens.count; i++) {
        const struct dr_sql_token token = x.tokens.token[i];
        bool is_changed = false;
        dr_syntax_add_gap(&x.tokens, i, &x.out);
        dr_str_clear(&instead);
        rc = has_times && token.at[0] == '\'' ? qualify_times(&x, i, &instead, &is_changed, err)
                                              : qualify_name(&x, i, &instead, &is_changed, err);
        dr_str_addn(&x.out, is_changed ? instead.data : token.at,
                    is_changed ? instead.len : token.len);
    }
    if (rc == DR_OK) {
        *text = dr_arena_strdup(a, dr_str_text(&x.out));
    }
    json_decref(x.visible);
    dr_str_fini(&x.out);
    dr_str_fini(&x.tried);
    return rc;
}

/* ---- the zone ---- */

/* The last token of a reference to one of the table's TIMESTAMP columns at i, or -1. In a subquery
 * a bare name may be another table's. */
static long find_timestamp(const struct dr_sql_table *t, const struct dr_syntax *k, long i,
                           bool is_in_query)
{
    long last = i;
    while (last + 2 < k->count && dr_syntax_is(k, last + 1, ".")) {
        last += 2;
    }
    const bool is_own = last > i ? is_named(k, last - 2, t->name) : !is_in_query;
    for (const struct dr_sql_column *c = t->column; c < t->column + t->column_count; c++) {
        if (is_own && is_named(k, last, c->name) && !dr_syntax_is(k, i - 1, ".") &&
            !dr_syntax_is(k, last + 1, "(") && k->token[last + 1].at[0] != '\'' &&
            strcmp(c->base_type, "timestamp") == 0) {
            return last;
        }
    }
    return -1;
}

/* The first comma of the call that opens at i, or its closing parenthesis. */
static long end_of_argument(const struct dr_syntax *k, long i)
{
    for (i++; i < k->count && !dr_syntax_is(k, i, ", )"); i++) {
        i = k->end[i];
    }
    return i;
}

/* MariaDB's zone only matters where seconds since 1970 become a local time, or the reverse. */
static void add_shifted(const struct dr_sql_table *t, const struct dr_syntax *k, const char *zone,
                        const char **before, struct dr_arena *a, struct dr_str *out)
{
    long query_upto = 0;
    for (long i = 0; i < k->count; i++) {
        const long last = find_timestamp(t, k, i, i < query_upto);
        const bool is_shifting = dr_syntax_is(k, i, "from_unixtime unix_timestamp") &&
                                 dr_syntax_is(k, i + 1, "(") && !dr_syntax_is(k, i + 2, ")");
        dr_syntax_add_gap(k, i, out);
        dr_str_add(out, before[i] != nullptr ? before[i] : "");
        if (i >= query_upto && dr_syntax_is(k, i, "(") && dr_syntax_is(k, i + 1, "select with")) {
            query_upto = k->end[i];
        }
        if (last >= 0) {
            dr_str_addf(out, "CONVERT_TZ(%.*s, @@time_zone, '%s')",
                        (int)(k->token[last].at + k->token[last].len - k->token[i].at),
                        k->token[i].at, zone);
            i = last;
        } else if (is_shifting) {
            const bool is_to_local = dr_syntax_is(k, i, "from_unixtime");
            const long end = end_of_argument(k, ++i);
            dr_str_add(out, !is_to_local                ? "UNIX_TIMESTAMP(CONVERT_TZ("
                            : dr_syntax_is(k, end, ",") ? "DATE_FORMAT(CONVERT_TZ(FROM_UNIXTIME("
                                                        : "(CONVERT_TZ(FROM_UNIXTIME(");
            before[end] = is_to_local ? dr_arena_printf(a, "), @@time_zone, '%s')", zone)
                                      : dr_arena_printf(a, ", '%s', @@time_zone)", zone);
        } else {
            dr_str_addn(out, k->token[i].at, k->token[i].len);
        }
    }
}

/* CASE fixes the order: enter the zone, evaluate, and go back to the session's. */
static void add_in_postgres_zone(const char *text, const char *zone, struct dr_str *out)
{
    static const char back[] = "set_config('TimeZone', drover_zone, true)";
    dr_str_addf(out,
                "(SELECT CASE WHEN set_config('TimeZone', '%s', true) IS NULL THEN true "
                "WHEN (%s) IS NOT FALSE THEN %s IS NOT NULL ELSE %s IS NULL END "
                "FROM (SELECT current_setting('TimeZone') AS drover_zone OFFSET 0) drover_session)",
                zone, text, back, back);
}

const char *dr_sql_in_any_zone(const struct dr_sql_table *t, const char *text, const char *zone,
                               struct dr_arena *a)
{
    const bool is_postgres = t->dialect == DR_SQL_POSTGRES;
    const struct dr_syntax k = dr_syntax_of(t->dialect, text, a);
    DR_AUTO(str) struct dr_str out = {};
    if (!may_use_zone(t, &k, false)) {
        return dr_arena_printf(a, "(%s) IS NOT FALSE", text);
    }
    dr_str_addf(&out, "CASE WHEN %s = '%s' THEN (%s) IS NOT FALSE ELSE ",
                is_postgres ? "current_setting('TimeZone')" : "@@time_zone", zone, text);
    if (is_postgres) {
        add_in_postgres_zone(text, zone, &out);
    } else {
        DR_AUTO(free) const char **before = dr_calloc((size_t)k.count + 1, sizeof *before);
        dr_str_addc(&out, '(');
        add_shifted(t, &k, zone, before, a, &out);
        dr_str_add(&out, ") IS NOT FALSE");
    }
    return dr_arena_printf(a, "%s END", out.data);
}
