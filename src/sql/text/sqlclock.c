/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces the clock functions of an SQL expression by constants, token by token. No state.
 *
 * MariaDB's SET timestamp is not used: it would date the binary log back, which replicas report as
 * lag, and PostgreSQL and SQLite have nothing like it. */
#include "sql/text/sqlclock.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/str.h"
#include "sql/text/sqltext.h"

constexpr int64_t SECOND_US = 1000000;
constexpr int64_t DAY_S = 86400;
constexpr int DIGITS_MAX = 6;
constexpr int DEPTH_MAX = 1000;

/* In `constant`, {D} and {T} are the local date and time, {d} and {t} those of UTC, {f} is the
 * fraction of the second, {p} its number of digits, {z} the offset and {s} seconds since 1970. */
struct clock_function {
    enum dr_dialect dialect;
    const char *keywords; /* may stand without parentheses */
    const char *calls;    /* without parentheses these are names of columns */
    const char *constant;
};

static const struct clock_function functions[] = {
    {DR_SQL_MARIADB, "current_timestamp localtime localtimestamp", "now sysdate",
     "(TIMESTAMP '{D} {T}{f}')"},
    {DR_SQL_MARIADB, "current_date", "curdate", "(DATE '{D}')"},
    {DR_SQL_MARIADB, "current_time", "curtime", "(TIME '{T}{f}')"},
    {DR_SQL_MARIADB, "utc_timestamp", "", "(TIMESTAMP '{d} {t}{f}')"},
    {DR_SQL_MARIADB, "utc_date", "", "(DATE '{d}')"},
    {DR_SQL_MARIADB, "utc_time", "", "(TIME '{t}{f}')"},
    {DR_SQL_MARIADB, "", "unix_timestamp", "({s})"},
    {DR_SQL_POSTGRES, "current_timestamp",
     "now transaction_timestamp statement_timestamp clock_timestamp",
     "CAST('{D} {T}{f}{z}' AS timestamptz({p}))"},
    {DR_SQL_POSTGRES, "localtimestamp", "", "CAST('{D} {T}{f}' AS timestamp({p}))"},
    {DR_SQL_POSTGRES, "current_date", "", "CAST('{D}' AS date)"},
    {DR_SQL_POSTGRES, "current_time", "", "CAST('{T}{f}{z}' AS timetz({p}))"},
    {DR_SQL_POSTGRES, "localtime", "", "CAST('{T}{f}' AS time({p}))"},
    {DR_SQL_POSTGRES, "", "timeofday",
     "to_char(timestamptz '{D} {T}{f}{z}', 'Dy Mon DD HH24:MI:SS.US YYYY TZ')"},
    {DR_SQL_SQLITE, "current_timestamp", "", "('{d} {t}')"},
    {DR_SQL_SQLITE, "current_date", "", "('{d}')"},
    {DR_SQL_SQLITE, "current_time", "", "('{t}')"},
};

static const char sqlite_now[] = "'{d} {t}{f}'";

/* An open parenthesis of an SQLite expression. */
struct call {
    bool is_time_function;
    bool takes_time;   /* its value becomes the time of such a function, or it is one */
    int argument;      /* 0: the time; -1: the format of strftime */
    size_t time_from;  /* where the time begins in the output */
    size_t time_upto;  /* and where it ends */
    size_t last_comma; /* in the output */
};

struct rewrite {
    const struct dr_sql_clock *clock;
    const char *where;
    struct dr_sql_token before, token;
    struct dr_str out;
    struct call *call;
    size_t depth;
};

/* ---- constants ---- */

static void add_calendar(struct dr_str *out, int64_t seconds, bool is_date)
{
    struct tm tm = {};
    time_t at = (time_t)seconds;
    (void)gmtime_r(&at, &tm);
    if (is_date) {
        dr_str_addf(out, "%04d-%02d-%02d", tm.tm_year + 1900, tm.tm_mon + 1, tm.tm_mday);
    } else {
        dr_str_addf(out, "%02d:%02d:%02d", tm.tm_hour, tm.tm_min, tm.tm_sec);
    }
}

static void add_fraction(struct dr_str *out, const struct dr_sql_clock *c, int digits)
{
    int64_t fraction = c->at_us % SECOND_US;
    /* MariaDB cuts digits off; PostgreSQL rounds, which its cast does. */
    int shown = c->dialect == DR_SQL_POSTGRES ? DIGITS_MAX : digits;
    for (int i = shown; i < DIGITS_MAX; i++) {
        fraction /= 10;
    }
    if (shown > 0) {
        dr_str_addf(out, ".%0*" PRId64, shown, fraction);
    }
}

static void add_constant(struct dr_str *out, const struct dr_sql_clock *c, const char *form,
                         int digits)
{
    int64_t utc = c->at_us / SECOND_US;
    for (; *form != '\0'; form++) {
        if (*form != '{') {
            dr_str_addc(out, *form);
            continue;
        }
        char field = form[1];
        form += 2;
        if (field == 'D' || field == 'T') {
            add_calendar(out, utc + c->offset_s, field == 'D');
        } else if (field == 'd' || field == 't') {
            add_calendar(out, utc, field == 'd');
        } else if (field == 'f') {
            add_fraction(out, c, digits);
        } else if (field == 'z') {
            int minutes = abs(c->offset_s) / 60;
            dr_str_addf(out, "%c%02d:%02d", c->offset_s < 0 ? '-' : '+', minutes / 60,
                        minutes % 60);
        } else {
            dr_str_addf(out, "%" PRId64, field == 'p' ? digits : utc);
        }
    }
}

/* Replaces NAME, NAME() or NAME(digits) if it reads the clock. */
static bool replace_function(struct rewrite *r)
{
    struct dr_sql_token name = r->token;
    bool is_pg = r->clock->dialect == DR_SQL_POSTGRES;
    if (is_pg && dr_sql_token_is(name, "pg_catalog") &&
        dr_sql_token_is(dr_sql_token_after(name), ".")) {
        name = dr_sql_token_after(dr_sql_token_after(name));
    }
    struct dr_sql_token open = dr_sql_token_after(name);
    struct dr_sql_token inner = dr_sql_token_after(open);
    bool has_digits =
        dr_sql_token_is(inner, "0 1 2 3 4 5 6") && !dr_sql_token_is(name, "unix_timestamp");
    struct dr_sql_token close = has_digits ? dr_sql_token_after(inner) : inner;
    bool is_call = dr_sql_token_is(open, "(");
    if (dr_sql_token_is(r->before, is_pg ? "." : ". @ [") ||
        (is_call && !dr_sql_token_is(close, ")"))) {
        return false;
    }
    if (is_call && name.at[0] == '"') {
        name = (struct dr_sql_token){name.at + 1, name.len - 2};
    }
    for (size_t i = 0; i < sizeof functions / sizeof functions[0]; i++) {
        const struct clock_function *f = &functions[i];
        if (f->dialect == r->clock->dialect &&
            (dr_sql_token_is(name, f->keywords) || (is_call && dr_sql_token_is(name, f->calls)))) {
            int usual = is_pg ? DIGITS_MAX : 0;
            add_constant(&r->out, r->clock, f->constant,
                         is_call && has_digits ? inner.at[0] - '0' : usual);
            r->token = is_call ? close : name;
            return true;
        }
    }
    return false;
}

/* Would the database accept the expression with `text` in place of the current token? */
static enum dr_code accepts_instead(const struct rewrite *r, const char *text, bool *out,
                                    struct dr_err *err)
{
    DR_AUTO(str) struct dr_str tried = {};
    dr_str_addf(&tried, "%.*s%s%s", (int)(r->token.at - r->where), r->where, text,
                r->token.at + r->token.len);
    return r->clock->accepts(r->clock->arg, tried.data, out, err);
}

/* ---- PostgreSQL: 'now', 'today 06:00', age(x) ---- */

/* Copies a literal with dates in place of the words for them. False: it has no such word. */
static bool add_dated_literal(const struct rewrite *r, struct dr_str *out)
{
    const struct dr_sql_clock *c = r->clock;
    bool has_word = false;
    for (const char *at = r->token.at; at < r->token.at + r->token.len;) {
        struct dr_sql_token word = {at, isalpha((unsigned char)*at) ? dr_sql_token_bytes(at) : 1};
        if (dr_sql_token_is(word, "now")) {
            add_constant(out, c, "{D} {T}{f}{z}", DIGITS_MAX);
            has_word = true;
        } else if (dr_sql_token_is(word, "yesterday today tomorrow")) {
            int64_t days =
                (int)dr_sql_token_is(word, "tomorrow") - (int)dr_sql_token_is(word, "yesterday");
            add_calendar(out, c->at_us / SECOND_US + c->offset_s + days * DAY_S, true);
            has_word = true;
        } else {
            dr_str_addn(out, at, word.len);
        }
        at += word.len;
    }
    return has_word;
}

/* A literal is a time if the server refuses any other word in the place of its words. */
static enum dr_code takes_any_word(const struct rewrite *r, bool *out, struct dr_err *err)
{
    DR_AUTO(free) char *other = dr_strndup(r->token.at, r->token.len);
    for (char *at = other; *at != '\0';) {
        struct dr_sql_token word = {at, isalpha((unsigned char)*at) ? dr_sql_token_bytes(at) : 1};
        if (dr_sql_token_is(word, "now yesterday today tomorrow")) {
            memset(at, 'q', word.len);
        }
        at += word.len;
    }
    return accepts_instead(r, other, out, err);
}

static enum dr_code add_postgres_token(struct rewrite *r, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str dated = {};
    bool is_plain = true;
    bool is_clock = false;
    enum dr_code rc = DR_OK;
    if (r->token.at[0] == '\'' && add_dated_literal(r, &dated)) {
        rc = takes_any_word(r, &is_plain, err);
    } else if (dr_sql_token_is(r->before, "age") && dr_sql_token_is(r->token, "(")) {
        add_constant(&dated, r->clock, "('{D}', ", 0); /* refused if it has two arguments already */
        is_plain = false;
    }
    if (rc == DR_OK && !is_plain) {
        rc = accepts_instead(r, dated.data, &is_clock, err);
    }
    dr_str_addn(&r->out, is_clock ? dated.data : r->token.at, is_clock ? dated.len : r->token.len);
    return rc;
}

/* ---- SQLite: datetime('now', 'localtime'), date() ---- */

static enum dr_code open_call(struct rewrite *r, struct dr_err *err)
{
    if (r->depth + 1 == DEPTH_MAX) {
        return dr_fail(err, DR_INPUT, "where: more than %d nested parentheses", DEPTH_MAX - 1);
    }
    bool is_time =
        dr_sql_token_is(r->before, "date time datetime julianday unixepoch strftime timediff");
    bool is_passed_on =
        r->call[r->depth].takes_time && dr_sql_token_is(r->before, "coalesce ifnull iif ( ,");
    dr_str_addc(&r->out, '(');
    r->call[++r->depth] = (struct call){.is_time_function = is_time,
                                        .takes_time = is_time || is_passed_on,
                                        .argument = dr_sql_token_is(r->before, "strftime") ? -1 : 0,
                                        .time_from = r->out.len};
    return DR_OK;
}

/* A time that is left out means now. */
static void close_call(struct rewrite *r)
{
    const struct call *call = &r->call[r->depth--];
    if (call->is_time_function && (call->argument < 0 || dr_sql_token_is(r->before, "("))) {
        dr_str_add(&r->out, call->argument < 0 ? ", " : "");
        add_constant(&r->out, r->clock, sqlite_now, 3);
    }
    dr_str_addc(&r->out, ')');
}

/* SQLite's 'localtime' and 'utc' follow the zone of whichever process runs the statement, so
 * f(x, y, 'localtime') becomes f(drover_localtime('zone', julianday(x, y))): see
 * adapters/sqlite/moment.c.
 */
static void name_zone(struct rewrite *r, bool is_to_utc)
{
    struct call *call = &r->call[r->depth];
    DR_AUTO(free) char *head = dr_str_take(&r->out);
    dr_str_addf(&r->out, "%.*s%s('%s', julianday(%.*s)", (int)call->time_from, head,
                is_to_utc ? "drover_utc" : "drover_localtime", r->clock->zone,
                (int)(call->last_comma - call->time_from), head + call->time_from);
    if (is_to_utc) { /* a time that is written with an offset is not converted again */
        dr_str_addf(&r->out, ", %.*s", (int)(call->time_upto - call->time_from),
                    head + call->time_from);
    }
    dr_str_addc(&r->out, ')');
    call->time_upto = r->out.len;
}

static enum dr_code add_sqlite_token(struct rewrite *r, struct dr_err *err)
{
    struct call *call = &r->call[r->depth];
    char first = r->token.at[0];
    if (first == '(') {
        return open_call(r, err);
    }
    if (first == ')') {
        close_call(r);
        return DR_OK;
    }
    if (call->is_time_function && call->argument > 0 && dr_sql_token_is(r->before, ",") &&
        dr_sql_token_is(r->token, "'localtime' 'utc'")) {
        name_zone(r, dr_sql_token_is(r->token, "'utc'"));
        return DR_OK;
    }
    if (call->takes_time && call->argument >= 0 && dr_sql_token_is(r->token, "'now'") &&
        dr_sql_token_is(r->before, "( , then else") &&
        dr_sql_token_is(dr_sql_token_after(r->token), ") , when else end")) {
        add_constant(&r->out, r->clock, sqlite_now, 3);
        return DR_OK;
    }
    if (first == ',') {
        call->last_comma = r->out.len;
        call->time_upto = call->argument == 0 ? r->out.len : call->time_upto;
        call->time_from = ++call->argument == 0 ? r->out.len + 1 : call->time_from;
    }
    dr_str_addn(&r->out, r->token.at, r->token.len);
    return DR_OK;
}

/* ---- the expression ---- */

static enum dr_code add_token(struct rewrite *r, struct dr_err *err)
{
    if (replace_function(r)) {
        return DR_OK;
    }
    switch (r->clock->dialect) {
    case DR_SQL_POSTGRES:
        return add_postgres_token(r, err);
    case DR_SQL_SQLITE:
        return add_sqlite_token(r, err);
    case DR_SQL_MARIADB:
        break;
    }
    dr_str_addn(&r->out, r->token.at, r->token.len);
    return DR_OK;
}

enum dr_code dr_sql_clock_fix(const struct dr_sql_clock *clock, const char *where,
                              struct dr_arena *a, const char **out, struct dr_err *err)
{
    struct rewrite r = {.clock = clock, .where = where, .before = {where, 0}};
    r.call = dr_calloc(DEPTH_MAX, sizeof *r.call);
    enum dr_code rc = DR_OK;
    for (r.token = dr_sql_token_after(r.before);
         rc == DR_OK && r.token.len > 0 && r.out.len <= DR_SQL_EXPRESSION_BYTES_MAX;
         r.token = dr_sql_token_after(r.before)) {
        const char *blanks = r.before.at + r.before.len;
        dr_str_addn(&r.out, blanks, (size_t)(r.token.at - blanks));
        rc = add_token(&r, err);
        r.before = r.token;
    }
    if (rc == DR_OK) {
        *out = dr_arena_strdup(a, dr_str_text(&r.out));
        rc = dr_sql_check_where("where, with the time filled in", *out,
                                clock->dialect == DR_SQL_POSTGRES, err);
    }
    dr_free(r.call);
    dr_str_fini(&r.out);
    return rc;
}

const char *dr_sql_clock_local_text(const struct dr_sql_clock *clock, struct dr_arena *a)
{
    DR_AUTO(str) struct dr_str local = {};
    add_constant(&local, clock, "{D} {T} {z}", 0);
    return dr_arena_strdup(a, local.data);
}
