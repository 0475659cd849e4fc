/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a job selects only by time. Pure.
 *
 * An SQL expression is cut at each AND and OR. Every piece must compare something with the clock or
 * with a past date. A filter in JSON must do the same in every leaf. Only the form is read, so an
 * unusual way to write a time is not recognised, and such a job needs consent to take everything.
 */
#include "engine/plan/by_time.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/instant.h"
#include "base/json_build.h"
#include "base/words.h"
#include "engine/request/age.h"
#include "sql/text/sqlclock.h"
#include "sql/text/sqlscan.h"
#include "sql/text/traits.h"

constexpr size_t LITERAL_BYTES = 64;
/* a local date may be this far ahead of UTC */
constexpr int64_t ZONE_AHEAD_MS_MAX = 14 * 3600 * 1000;
constexpr int64_t EPOCH_S_MIN = 1000000000; /* September 2001 */
constexpr int EPOCH_UNITS = 4;              /* seconds to nanoseconds */

static const char clocks[] = DR_SQL_CLOCKS " " DR_SQL_EPOCH_CLOCKS " 'now' 'today' 'yesterday'";

/* ---- values ---- */

enum tense { NOT_A_TIME, PAST, FUTURE };

static enum tense tense_of_date(const char *text, dr_wall_ms now)
{
    dr_wall_ms at = 0;
    if (!dr_parse_instant(text, &at)) {
        return NOT_A_TIME;
    }
    return at <= now + ZONE_AHEAD_MS_MAX ? PAST : FUTURE;
}

static bool is_past_epoch(double number, dr_wall_ms now)
{
    for (int unit = 0; unit < EPOCH_UNITS; unit++) {
        if (number >= EPOCH_S_MIN && number * 1000 <= (double)(now + ZONE_AHEAD_MS_MAX)) {
            return true;
        }
        number /= 1000;
    }
    return false;
}

/* A large id looks like an epoch number. */
static bool is_id_name(const char *name, size_t bytes)
{
    if (bytes < 2 || strncasecmp(name + bytes - 2, "id", 2) != 0) {
        return false;
    }
    return bytes == 2 || name[bytes - 2] == 'I' || !isalpha((unsigned char)name[bytes - 3]);
}

/* ---- SQL ---- */

/* What stands between two of AND and OR. */
struct piece {
    unsigned comparisons;
    bool has_time, has_epoch, has_id;
    bool has_other_test;
    bool is_not_null;
    bool awaits_and; /* of BETWEEN */
    /* Of the current side of the comparison. */
    bool has_clock, moves_forward, moves_back;
    int sign; /* of the next amount; 0: none was written */
};

struct reader {
    enum dr_dialect dialect;
    const char *where;
    dr_wall_ms now;
    struct dr_sql_token before, token;
};

static struct reader start_reading(const struct dr_request *r)
{
    const struct dr_sql_traits *sql =
        r->store_url == nullptr ? nullptr : dr_sql_traits_of(r->store_url);
    const char *where = dr_json_get_string(r->json, "where");
    return (struct reader){.dialect = sql != nullptr ? sql->dialect : DR_SQL_MARIADB,
                           .where = where,
                           .now = r->planned_at,
                           .token = {where, 0}};
}

static struct dr_sql_token peek(const struct reader *x)
{
    return dr_sql_scan_after(x->dialect, x->token);
}

static bool advance(struct reader *x)
{
    x->before = x->token;
    x->token = peek(x);
    return x->token.len > 0;
}

bool dr_plan_reads_clock(const struct dr_request *r)
{
    struct reader x = start_reading(r);
    while (advance(&x)) {
        if (dr_sql_token_is(x.token, clocks)) {
            return true;
        }
    }
    return false;
}

/* With an argument, these functions convert a value and do not read the clock. */
static bool is_conversion(struct reader x)
{
    return dr_sql_token_is(x.token, "unix_timestamp unixepoch") && advance(&x) &&
           !dr_sql_token_is(peek(&x), ")");
}

static void end_side(struct piece *p)
{
    if (p->has_clock && p->moves_forward && !p->moves_back) {
        p->has_other_test = true;
    }
    p->has_time |= p->has_clock;
    p->has_clock = p->moves_forward = p->moves_back = false;
    p->sign = 0;
}

static void note_minus(struct piece *p)
{
    p->sign = p->sign < 0 ? 1 : -1;
}

static void note_amount(struct piece *p)
{
    p->moves_forward |= p->sign > 0;
    p->moves_back |= p->sign < 0;
    p->sign = 0;
}

/* A date, or an amount such as '30 days' or SQLite's '-1 year'. */
static void read_literal(const struct reader *x, struct piece *p)
{
    char text[LITERAL_BYTES] = "";
    if (x->token.len < 2 || x->token.len > sizeof text) {
        return;
    }
    memcpy(text, x->token.at + 1, x->token.len - 2);
    const enum tense tense = tense_of_date(text, x->now);
    if (tense != NOT_A_TIME) {
        p->has_time = true;
        p->has_other_test |= tense == FUTURE;
        return;
    }
    const bool is_amount = isdigit((unsigned char)text[text[0] == '-' || text[0] == '+']);
    if (!is_amount) {
        return;
    }
    if (text[0] == '-') {
        note_minus(p);
    } else if (p->sign == 0 && dr_sql_token_is(x->before, ",")) {
        p->sign = 1;
    }
    note_amount(p);
}

/* The second byte of <=, >=, ->, ->> and =>. */
static bool continues_operator(const struct reader *x)
{
    return x->before.len == 1 && x->before.at + 1 == x->token.at &&
           strchr("<>=-", x->before.at[0]) != nullptr;
}

static void read_operator(const struct reader *x, struct piece *p)
{
    const char *at = x->token.at;
    if (continues_operator(x) || strncmp(at, "=>", 2) == 0) {
        return;
    }
    p->has_other_test |= at[0] == '=' || strncmp(at, "<>", 2) == 0 || strncmp(at, "<=>", 3) == 0;
    p->comparisons++;
    end_side(p);
}

/* IS NOT NULL adds nothing if the expression names the column again, to compare it. */
static void read_is(struct reader *x, struct piece *p)
{
    const struct dr_sql_token column = x->before;
    struct reader all = {.dialect = x->dialect, .token = {x->where, 0}};
    unsigned uses = 0;
    bool has_or = false;
    while (advance(&all)) {
        uses +=
            all.token.len == column.len && strncasecmp(all.token.at, column.at, column.len) == 0;
        has_or |= dr_sql_token_is(all.token, "or");
    }
    p->is_not_null = advance(x) && dr_sql_token_is(x->token, "not") && advance(x) &&
                     dr_sql_token_is(x->token, "null");
    p->has_other_test |= !p->is_not_null || uses < 2 || has_or;
}

static void read_token(struct reader *x, struct piece *p)
{
    const struct dr_sql_token t = x->token;
    if (dr_sql_token_is(t, clocks)) {
        p->has_clock |= !is_conversion(*x);
    } else if (dr_sql_token_is(t, "age") && dr_sql_token_is(peek(x), "(")) { /* PostgreSQL's */
        p->has_clock = true;
    } else if (t.at[0] == '\'') {
        read_literal(x, p);
    } else if (isdigit((unsigned char)t.at[0])) {
        p->has_epoch |= is_past_epoch(strtod(t.at, nullptr), x->now);
        note_amount(p);
    } else if (dr_sql_token_is(t, "< > =")) {
        read_operator(x, p);
    } else if (dr_sql_token_is(t, "between")) {
        p->comparisons++;
        p->awaits_and = true;
        end_side(p);
    } else if (dr_sql_token_is(t, "is")) {
        read_is(x, p);
    } else if (dr_sql_token_is(t, "- date_sub subdate")) {
        note_minus(p);
    } else if (dr_sql_token_is(t, "+ date_add adddate timestampadd")) {
        p->sign = 1;
    } else if (dr_sql_token_is(t, "|")) { /* it joins texts, but is also MariaDB's OR */
        p->has_other_test |= x->dialect == DR_SQL_MARIADB;
    } else {
        const size_t quotes = t.len > 1 && strchr("\"`", t.at[0]) != nullptr;
        p->has_id |= is_id_name(t.at, t.len - quotes);
        p->has_other_test |=
            dr_sql_token_is(t, "select table case if iif in like ilike not xor regexp rlike ! & ~");
    }
}

static bool is_about_time(struct piece *p)
{
    end_side(p);
    const bool has_time = p->has_time || (p->has_epoch && !p->has_id);
    return !p->has_other_test && (p->is_not_null || (p->comparisons == 1 && has_time));
}

static bool is_sql_about_time(const struct dr_request *r)
{
    struct reader x = start_reading(r);
    struct piece p = {};
    while (advance(&x)) {
        if (!dr_sql_token_is(x.token, "and or")) {
            read_token(&x, &p);
        } else if (p.awaits_and) {
            p.awaits_and = false;
            end_side(&p);
        } else if (is_about_time(&p)) {
            p = (struct piece){};
        } else {
            return false;
        }
    }
    return is_about_time(&p);
}

/* ---- filters in JSON ---- */

static bool is_past_value(const json_t *value, dr_wall_ms now)
{
    const json_t *date = json_object_get(value, "$date");
    const char *text = json_string_value(value);
    if (date != nullptr) {
        const char *ms = dr_json_get_text(date, "$numberLong");
        return ms != nullptr ? strtoll(ms, nullptr, 10) <= now : is_past_value(date, now);
    }
    if (text == nullptr) {
        return is_past_epoch(json_number_value(value), now);
    }
    const bool is_date_math = strncmp(text, "now", strlen("now")) == 0; /* "now-30d" */
    return is_date_math ? strchr(text, '+') == nullptr : tense_of_date(text, now) == PAST;
}

struct leaves {
    dr_wall_ms now;
    unsigned times, others;
};

/* `field` is the key under which `filter` stands. */
static void count_leaves(const json_t *filter, const char *field, struct leaves *l)
{
    DR_JSON_EACH (entry, filter) {
        count_leaves(entry, field, l);
    }
    DR_JSON_MEMBERS (key, value, (json_t *)filter) {
        const char *name = key + (key[0] == '$');
        const bool is_nested = json_is_object(value) || json_is_array(value);
        if (dr_is_listed(name, "lt le lte gt ge gte")) {
            const bool is_id = json_is_number(value) && is_id_name(field, strlen(field));
            const bool is_time = is_past_value(value, l->now) && !is_id;
            l->times += is_time;
            l->others += !is_time;
        } else if (is_nested && !dr_is_listed(name, "not nor must_not")) {
            count_leaves(value, key, l);
        } else {
            const bool is_of_range = json_object_get(filter, "range") != nullptr ||
                                     (field[0] != '\0' && dr_is_listed(name, "format time_zone"));
            l->others += !is_of_range;
        }
    }
    l->others += !json_is_object(filter) && !json_is_array(filter);
}

/* ---- jobs ---- */

static bool has_other_selection(const json_t *job)
{
    static const char *const keys[] = {"keys",  "listed_keys", "keep_newest", "tenant",
                                       "types", "no_ttl",      "larger_than"};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const json_t *value = json_object_get(job, keys[i]);
        if (value != nullptr && !json_is_false(value) && !json_is_null(value)) {
            return true;
        }
    }
    return false;
}

bool dr_plan_selects_only_by_time(const struct dr_request *r)
{
    const json_t *filter = json_object_get(r->json, "filter");
    const bool has_where = dr_json_get_text(r->json, "where") != nullptr;
    const bool has_age =
        (r->age != nullptr && r->age->has_limit) || json_object_get(r->json, "idle") != nullptr;
    struct leaves leaves = {.now = r->planned_at};
    if (filter != nullptr) {
        count_leaves(filter, "", &leaves);
    }
    if (has_other_selection(r->json) || leaves.others > 0 || (has_where && !is_sql_about_time(r))) {
        return false;
    }
    return has_age || has_where || leaves.times > 0;
}
