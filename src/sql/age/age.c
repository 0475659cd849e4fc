/* SPDX-License-Identifier: Apache-2.0 */
/* Turns "older_than" into a condition. It begins with a plain range of the column, which an index
 * or a partition can serve. Planning thread. */
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "data/warning.h"
#include "sql/age/age.h"
#include "sql/db/script.h"
#include "sql/legal/legal.h"
#include "sql/select/columns.h"
#include "sql/select/select.h"

constexpr int64_t DAY_S = 86400;
/* Nothing tells in which zone an application writes. In this one, no row goes early. */
constexpr int32_t WESTMOST_OFFSET_S = -12 * 3600;
constexpr size_t DAY_BYTES = 10;
constexpr int PROBES_MAX = 8;
constexpr int PLACEHOLDER = DR_TIME_TYPES;

constexpr int DIGITS_SAMPLE_ROWS = 200;

static const double julian_day_of_1970 = 2440587.5;

#define DAY DR_TIME_DAY_FORM
#define MOMENT DR_TIME_MOMENT_FORM
#define IN_UTC "(Z|UTC|[+]00|[+]0000)"
#define WITH_OFFSET "[+-](0[0-9]|1[0-2]):[0-5][0-9]"
#define SQLITE_DAY "[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]*"

/* In a template, @c is the column, @u the cutoff in UTC, @l the same on a clock without a zone, @d
 * that clock's day, and @s the cutoff in seconds. */
static const struct dialect {
    const char *clock; /* gives milliseconds */
    const char *is_text, *text_before, *instant_before, *instant;
} dialects[] = {
    [DR_SQL_POSTGRES] =
        {
            "SELECT (extract(epoch FROM now()) * 1000)::bigint",
            "@c ~ '" DAY "$|" MOMENT "(" IN_UTC "|" WITH_OFFSET "){0,1}$'",
            "CASE WHEN @c ~ '" DAY "$' THEN @c < '@d' ELSE replace(left(@c, 19), 'T', ' ') < CASE "
            "WHEN @c ~ '" MOMENT "$' THEN '@l' WHEN @c ~ '" MOMENT IN_UTC "$' THEN '@u' WHEN @c ~ "
            "'" MOMENT WITH_OFFSET "$' THEN to_char(timestamp '@u' + right(@c, 6)::interval, "
            "'YYYY-MM-DD HH24:MI:SS') END END",
            "@c < '@u+00'",
            "floor(extract(epoch FROM min(@c)))::bigint",
        },
    [DR_SQL_MARIADB] =
        {
            "SELECT UNIX_TIMESTAMP() * 1000",
            "@c REGEXP '" DAY "$|" MOMENT "(" IN_UTC "|" WITH_OFFSET "){0,1}$'",
            "CASE WHEN @c REGEXP '" DAY "$' THEN @c < '@d' WHEN @c REGEXP '" MOMENT "$' THEN "
            "REPLACE(LEFT(@c, 19), 'T', ' ') < '@l' WHEN @c REGEXP '" MOMENT IN_UTC "$' THEN "
            "REPLACE(LEFT(@c, 19), 'T', ' ') < '@u' WHEN @c REGEXP '" MOMENT WITH_OFFSET "$' THEN "
            "CAST(REPLACE(LEFT(@c, 19), 'T', ' ') AS BINARY) < DATE_FORMAT(CONVERT_TZ('@u', "
            "'+00:00', RIGHT(@c, 6)), '%Y-%m-%d %H:%i:%s') END",
            /* The first compares local times, of which an hour is repeated each autumn. */
            "@c < FROM_UNIXTIME(@s) AND UNIX_TIMESTAMP(@c) < @s",
            "FLOOR(UNIX_TIMESTAMP(min(@c)))",
        },
    [DR_SQL_SQLITE] =
        {
            nullptr,
            "@c GLOB '" SQLITE_DAY "' AND julianday(@c) IS NOT NULL",
            "@c GLOB '" SQLITE_DAY "' AND julianday(@c) < julianday(CASE WHEN length(@c) = 10 THEN "
            "'@d' WHEN substr(@c, 11) GLOB '*[Zz+-]*' THEN '@u' ELSE '@l' END)",
            nullptr,
            nullptr,
        },
};

constexpr int REPEATED_TENANTS_MAX = 999;
constexpr int REPEATED_GROUPS_MAX = 100;

struct writing {
    const struct dr_sql_age *x;
    struct dr_sql_table *table;
    const struct dr_sql_column *column;
    const struct dr_sql_column *tenant; /* NULL unless tenants have ages of their own */
    const struct dialect *dialect;
    struct dr_str sql;
};

static enum dr_code begin(struct dr_sqldb *db, const struct dr_sql_age *x, struct writing *w,
                          struct dr_err *err)
{
    *w = (struct writing){.x = x, .dialect = &dialects[dr_sqldb_info(db)->dialect]};
    DR_TRY(dr_sql_table_describe(db, x->schema, x->table, &w->table, err));
    DR_TRY(selection_find_column(w->table, "older_than", x->age->column, &w->column, err));
    return x->age->group_count == 0 ? DR_OK
                                    : selection_find_column(w->table, "older_than.tenant",
                                                            x->age->tenant, &w->tenant, err);
}

static enum dr_code end(struct writing *w, enum dr_code rc)
{
    dr_str_fini(&w->sql);
    dr_sql_table_destroy(w->table);
    return rc;
}

static enum dr_code query(struct dr_sqldb *db, struct writing *w, dr_sqldb_row_fn row, void *arg,
                          struct dr_err *err)
{
    return dr_sqldb_query(db, w->sql.data, nullptr, 0, row, arg, err);
}

static void add_template(struct writing *w, const char *text, int64_t cutoff_s)
{
    char utc[DR_AGE_TEXT_BYTES];
    char local[DR_AGE_TEXT_BYTES];
    (void)dr_age_clock_text(cutoff_s, ' ', utc);
    (void)dr_age_clock_text(dr_age_local_s(w->x->age, cutoff_s, WESTMOST_OFFSET_S), ' ', local);
    for (const char *at = text; *at != '\0'; at++) {
        if (*at != '@') {
            dr_str_addc(&w->sql, *at);
        } else if (*++at == 's') {
            dr_str_addf(&w->sql, "%" PRId64, cutoff_s);
        } else if (*at == 'd') {
            dr_str_addn(&w->sql, local, DAY_BYTES);
        } else {
            dr_str_add(&w->sql, *at == 'c' ? w->column->quoted : *at == 'u' ? utc : local);
        }
    }
}

/* ---- what the column holds ---- */

static bool is_date(const struct writing *w)
{
    const enum dr_logical_type t = w->column->logical;
    return t == DR_LOGICAL_DATE || t == DR_LOGICAL_TIMESTAMP || t == DR_LOGICAL_TIMESTAMPTZ;
}

/* SQLite's columns hold anything, but those for text turn numbers into text. */
static bool may_contain_text(const struct writing *w)
{
    return w->table->dialect == DR_SQL_SQLITE || w->column->logical == DR_LOGICAL_TEXT;
}

static bool may_contain_number(const struct writing *w)
{
    const enum dr_logical_type t = w->column->logical;
    return w->table->dialect == DR_SQL_SQLITE
               ? t != DR_LOGICAL_TEXT
               : t == DR_LOGICAL_INTEGER || t == DR_LOGICAL_DECIMAL || t == DR_LOGICAL_FLOAT;
}

static bool may_contain(const struct writing *w, enum dr_time_type type)
{
    return type == DR_TIME_UNKNOWN ? is_date(w) || may_contain_text(w) || may_contain_number(w)
           : type == DR_TIME_DATE  ? is_date(w)
           : type == DR_TIME_TEXT  ? may_contain_text(w)
                                   : type != DR_TIME_OBJECT_ID && may_contain_number(w);
}

struct probes {
    bool is_indexed;
    uint32_t count;
    unsigned finds[PROBES_MAX]; /* a type, or PLACEHOLDER */
    unsigned found;
};

/* With an index each probe is one look-up. Without, they share one scan. */
static void add_probe(struct writing *w, struct probes *p, unsigned finds, const char *condition)
{
    dr_str_add(&w->sql, p->count == 0 ? "SELECT " : ", ");
    if (p->is_indexed) {
        dr_str_addf(&w->sql, "(SELECT 1 FROM %s WHERE ", w->table->quoted);
    } else {
        dr_str_add(&w->sql, "max(CASE WHEN ");
    }
    add_template(w, condition, 0);
    dr_str_add(&w->sql, p->is_indexed ? " LIMIT 1)" : " THEN 1 END)");
    p->finds[p->count++] = finds;
}

static void add_number_probes(struct writing *w, struct probes *p)
{
    const struct dr_age *age = w->x->age;
    add_probe(w, p, DR_TIME_UNKNOWN, "@c > 0 AND @c < 1e30");
    add_probe(w, p, PLACEHOLDER, "@c > 0 AND @c < 315532800");
    for (enum dr_time_type t = DR_TIME_SECONDS; t < DR_TIME_TYPES; t++) {
        if (t != DR_TIME_NANOSECONDS || age->type == t) {
            add_probe(w, p, t,
                      dr_arena_printf(w->x->arena, "@c >= %" PRId64 " AND @c < %" PRId64,
                                      DR_TIME_PLAUSIBLE_FROM_S * dr_time_per_second(t),
                                      DR_TIME_PLAUSIBLE_UPTO_S * dr_time_per_second(t)));
        }
    }
}

static enum dr_code take_probes(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    struct probes *p = arg;
    for (uint32_t i = 0; i < count && i < p->count; i++) {
        p->found |= v[i].type != DR_V_NULL ? 1U << p->finds[i] : 0;
    }
    return DR_OK;
}

static enum dr_code probe(struct dr_sqldb *db, struct writing *w, struct dr_sql_age *x,
                          struct dr_err *err)
{
    struct probes p = {.is_indexed = selection_leads_index(w->table, w->column)};
    if (may_contain_number(w)) {
        add_number_probes(w, &p);
    }
    if (may_contain_text(w)) {
        add_probe(w, &p, DR_TIME_UNKNOWN, "@c > '' AND @c <> '0' AND @c NOT LIKE '0000-00-00%'");
        add_probe(w, &p, DR_TIME_TEXT,
                  dr_arena_printf(x->arena, "@c > '1970' AND %s", w->dialect->is_text));
    }
    if (!p.is_indexed) {
        dr_str_addf(&w->sql, " FROM %s", w->table->quoted);
    }
    enum dr_code rc = p.count == 0 ? DR_OK : query(db, w, take_probes, &p, err);
    x->seen |= (p.found & ~(1U << PLACEHOLDER)) | (is_date(w) ? 1U << DR_TIME_DATE : 0);
    x->has_placeholder |= (p.found >> PLACEHOLDER & 1) != 0;
    return rc;
}

static double number_of(const struct dr_value *v)
{
    char text[DR_AGE_TEXT_BYTES * 2] = "";
    if (v->type == DR_V_TEXT && v->len < sizeof text) {
        memcpy(text, v->data, v->len);
    }
    return v->type == DR_V_INT ? (double)v->i : v->type == DR_V_REAL ? v->r : strtod(text, nullptr);
}

static enum dr_code take_clock(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    struct dr_sql_age *x = arg;
    const dr_wall_ms now = (dr_wall_ms)number_of(&v[0]);
    x->now = x->now == 0 || now < x->now ? now : x->now;
    return DR_OK;
}

/* Looks for YYYYMMDD and YYYYMMDDHHMMSS in a sample. Values such as 99991231 and "infinity" do not
 * count. */
static enum dr_code probe_digits(struct dr_sqldb *db, const struct writing *w, struct dr_sql_age *x,
                                 struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(db, nullptr, err);
    const char *c = w->column->quoted;
    const struct dr_sql_rows rows = dr_sql_query(
        &sql, "SELECT %s FROM %s WHERE %s > %s AND CAST(%s AS CHAR(4)) < '9999' LIMIT %d", c,
        w->table->quoted, c, may_contain_number(w) ? "0" : "'1'", c, DIGITS_SAMPLE_ROWS);
    size_t times = 0, last = 0;
    for (size_t i = 0; i < rows.count; i++) {
        if (dr_age_read_digits(x->age, rows.at[i][0].text, WESTMOST_OFFSET_S) != 0 &&
            (sql.dialect != DR_SQL_SQLITE || rows.at[i][0].value.type != DR_V_BLOB)) {
            times++;
            last = i;
        }
    }
    if (dr_age_is_clear(times, rows.count) &&
        (times > 0 || w->column->logical == DR_LOGICAL_BINARY)) {
        x->digits = times > 0 ? (unsigned)strlen(rows.at[last][0].text) : DR_AGE_MOMENT_DIGITS;
        x->are_digits_text =
            times == 0 || (sql.dialect == DR_SQL_SQLITE ? rows.at[last][0].value.type == DR_V_TEXT
                                                        : !may_contain_number(w));
    }
    return sql.rc;
}

static enum dr_code examine(struct dr_sqldb *db, struct dr_sql_age *x, struct writing *w,
                            struct dr_err *err)
{
    DR_TRY(begin(db, x, w, err));
    const bool is_guessed = x->age->type == DR_TIME_UNKNOWN;
    if (is_guessed && w->table->dialect == DR_SQL_MARIADB &&
        strstr(w->column->type, "binary(14)") != nullptr) {
        DR_TRY(probe_digits(db, w, x, err));
    }
    if (x->digits == 0 && !may_contain(w, x->age->type)) {
        return dr_fail(err, DR_INPUT, "%s.%s has the type %s, which cannot hold %s", x->table,
                       w->column->name, w->column->type,
                       x->age->type == DR_TIME_UNKNOWN ? "a time"
                                                       : dr_time_type_words(x->age->type));
    }
    if (w->dialect->clock != nullptr) {
        DR_TRY(dr_sqldb_query(db, w->dialect->clock, nullptr, 0, take_clock, x, err));
    }
    DR_TRY(probe(db, w, x, err));
    x->digits = x->seen > 1 ? 0 : x->digits; /* another shard has other times */
    return is_guessed && x->seen == 1 ? probe_digits(db, w, x, err) : DR_OK;
}

/* The query runs as a user's does, for whom MariaDB quotes names with backticks. */
static void count_undated(struct dr_sqldb *db, const struct writing *w)
{
    double count = 0;
    DR_AUTO(str) struct dr_str sql = {};
    dr_str_addf(&sql, "SELECT count(*) FROM (SELECT 1 FROM %s WHERE %s IS NULL", w->table->quoted,
                w->column->quoted);
    for (char *at = sql.data; w->table->dialect == DR_SQL_MARIADB && *at != '\0'; at++) {
        *at = (char)(*at == '"' ? '`' : *at == '`' ? '"' : *at);
    }
    dr_str_addf(&sql, " AND (%s\n) LIMIT %d) undated", w->x->undated_where, DR_AGE_UNDATED_MAX);
    const bool is_known =
        !w->column->is_nullable || dr_sql_gauge(db, sql.data, &count, &(struct dr_err){}) == DR_OK;
    w->x->age->undated += is_known ? count : (double)NAN;
    w->x->age->has_undated = true;
}

enum dr_code dr_sql_age_examine(struct dr_sqldb *db, struct dr_sql_age *x, struct dr_err *err)
{
    struct writing w;
    const enum dr_code rc = examine(db, x, &w, err);
    if (rc == DR_OK && x->undated_where != nullptr) {
        count_undated(db, &w);
    }
    return end(&w, rc);
}

/* ---- the condition ---- */

static void add_number(struct writing *w, const char *sign, int64_t seconds)
{
    if (w->x->type == DR_TIME_JULIAN) {
        dr_str_addf(&w->sql, "%s %s %.8f", w->column->quoted, sign,
                    julian_day_of_1970 + (double)seconds / DAY_S);
    } else {
        dr_str_addf(&w->sql, "%s %s %" PRId64, w->column->quoted, sign,
                    seconds * dr_time_per_second(w->x->type));
    }
}

static void add_digits(struct writing *w, const char *sign, int64_t seconds, unsigned digits)
{
    char text[DR_AGE_TEXT_BYTES];
    const char *quote = w->x->are_digits_text ? "'" : "";
    dr_str_addf(&w->sql, "%s %s %s%s%s", w->column->quoted, sign, quote,
                dr_age_digits_text(seconds, digits, text), quote);
}

static void add_first_digits(struct writing *w, unsigned digits)
{
    if (w->x->are_digits_text) {
        dr_str_addf(&w->sql, "length(%s) = %u AND ", w->column->quoted, digits);
    }
    add_digits(w, ">=", DR_AGE_FIRST_S, digits);
    dr_str_add(&w->sql, " AND ");
}

static void add_before(struct writing *w, struct dr_age_span span)
{
    const int64_t cutoff_s = dr_age_cutoff_s(w->x->age, span);
    const enum dr_logical_type logical = w->column->logical;
    if (cutoff_s == 0) {
        dr_str_add(&w->sql, "1 = 0");
    } else if (w->x->digits > 0) {
        add_digits(w, "<", dr_age_local_s(w->x->age, cutoff_s, WESTMOST_OFFSET_S), w->x->digits);
    } else if (w->x->type >= DR_TIME_JULIAN) {
        add_number(w, "<", cutoff_s);
    } else {
        add_template(w,
                     w->x->type == DR_TIME_TEXT          ? w->dialect->text_before
                     : logical == DR_LOGICAL_TIMESTAMPTZ ? w->dialect->instant_before
                     : logical == DR_LOGICAL_DATE        ? "@c < '@d'"
                                                         : "@c < '@l'",
                     cutoff_s);
    }
}

/* Zero dates and the like are not old. partition_bounds.c knows this first day too. */
static void add_lower_end(struct writing *w)
{
    const struct dr_sql_age *x = w->x;
    if (x->digits > 0) {
        add_first_digits(w, x->digits);
    } else if (x->type >= DR_TIME_JULIAN) {
        add_number(w, ">=", dr_age_first_s(x->age, x->type));
        dr_str_add(&w->sql, " AND ");
    } else {
        add_template(w, "@c >= '1970-01-02' AND ", 0);
    }
    if (x->type == DR_TIME_TEXT) { /* a text's offset is less than a day */
        add_template(w, "@c < '@d' AND ", x->age->cutoff / DR_SECOND_MS + 3 * (int64_t)DAY_S);
    }
}

/* "tenant IN (...)" */
static enum dr_code add_tenants(struct writing *w, const struct dr_age_group *group,
                                struct dr_err *err)
{
    dr_str_addf(&w->sql, "%s IN (", w->tenant->quoted);
    for (size_t i = 0; i < group->count; i++) {
        const char *doubt = dr_sql_key_doubt(w->table, w->tenant, group->tenant[i]);
        if (doubt != nullptr) {
            return dr_fail(err, DR_INPUT, "older_than.ages: %s \"%.60s\" %s", w->x->age->tenant,
                           group->tenant[i], doubt);
        }
        selection_add_listed(w->table, w->tenant, group->tenant[i], &w->sql);
        dr_str_addc(&w->sql, i + 1 < group->count ? ',' : ')');
    }
    return DR_OK;
}

/* "CASE WHEN tenant IN (...) THEN ... END", with each group's condition or its number. The longest
 * age is first, in case the server takes two of the names for the same. */
static enum dr_code add_case(struct writing *w, bool is_numbered, struct dr_err *err)
{
    const struct dr_age *age = w->x->age;
    dr_str_add(&w->sql, "CASE");
    for (size_t g = 0; g <= age->group_count; g++) {
        const struct dr_age_group *group = g < age->group_count ? &age->group[g] : nullptr;
        dr_str_add(&w->sql, group == nullptr ? " ELSE " : " WHEN ");
        if (group != nullptr) {
            DR_TRY(add_tenants(w, group, err));
            dr_str_add(&w->sql, " THEN ");
        }
        if (is_numbered) {
            dr_str_addf(&w->sql, "%zu", g);
        } else {
            add_before(w, group == nullptr ? age->span : group->span);
        }
    }
    dr_str_add(&w->sql, " END");
    return DR_OK;
}

static bool goes_sooner(const struct dr_age *age, const struct dr_age_group *group)
{
    return dr_age_cutoff_s(age, group->span) > dr_age_cutoff_s(age, age->span);
}

/* Lets an index on the tenant find the rows that go sooner than the others. It selects what the
 * CASE does, except that a cutoff in the repeated hour of autumn may leave rows for the next run.
 */
static enum dr_code add_sooner(struct writing *w, struct dr_err *err)
{
    const struct dr_age *age = w->x->age;
    if (!age->span.is_forever && !(selection_leads_index(w->table, w->tenant) &&
                                   selection_leads_index(w->table, w->column))) {
        return DR_OK;
    }
    const char *before = "(";
    size_t tenants = 0, groups = 0;
    for (const struct dr_age_group *g = age->group; g < age->group + age->group_count; g++) {
        tenants += goes_sooner(age, g) ? g->count : 0;
        groups += goes_sooner(age, g);
    }
    if (groups == 0 || tenants > REPEATED_TENANTS_MAX || groups > REPEATED_GROUPS_MAX) {
        return DR_OK;
    }
    for (const struct dr_age_group *g = age->group; g < age->group + age->group_count; g++) {
        if (goes_sooner(age, g)) {
            dr_str_add(&w->sql, before);
            DR_TRY(add_tenants(w, g, err));
            dr_str_add(&w->sql, " AND ");
            add_before(w, g->span);
            before = " OR ";
        }
    }
    if (!age->span.is_forever) {
        dr_str_add(&w->sql, " OR ");
        add_before(w, age->span);
    }
    dr_str_add(&w->sql, ") AND ");
    return DR_OK;
}

static enum dr_code add_condition(struct writing *w, struct dr_err *err)
{
    const struct dr_age *age = w->x->age;
    const dr_wall_ms latest = age->cutoff < 0 ? 0 : age->cutoff;
    add_lower_end(w);
    add_before(w, (struct dr_age_span){.ms = (uint64_t)(age->now / 1000 * 1000 - latest)});
    if (age->group_count == 0) {
        return DR_OK;
    }
    dr_str_add(&w->sql, " AND ");
    DR_TRY(add_sooner(w, err));
    return add_case(w, false, err);
}

static const char *describe(const struct writing *w)
{
    const struct dr_sql_age *x = w->x;
    const char *words =
        x->digits == 0 ? dr_time_type_words(x->type) : dr_age_digits_words(x->digits);
    if (x->type >= DR_TIME_JULIAN || w->column->logical == DR_LOGICAL_TIMESTAMPTZ) {
        return x->seen == 0 ? "no row has a time" : words;
    }
    return dr_age_zone_words(x->age, words, WESTMOST_OFFSET_S, x->arena);
}

static enum dr_code choose_type(const struct writing *w, struct dr_sql_age *x, struct dr_err *err)
{
    const char *location = dr_arena_printf(x->arena, "%s.%s", x->table, w->column->name);
    if (x->digits > 0) {
        x->type = DR_TIME_DATE;
        return DR_OK;
    }
    if (!may_contain_number(w) && x->seen == 1) {
        return dr_fail(err, DR_REFUSED,
                       "%s holds no time such as 2026-01-31 or 2026-01-31T10:00:00Z; select its "
                       "rows with ‹where›",
                       location);
    }
    enum dr_code rc = dr_age_choose_type(x->age, location, x->seen, &x->type, err);
    if (x->type == DR_TIME_UNKNOWN) {
        x->type = may_contain_number(w) ? DR_TIME_SECONDS : DR_TIME_TEXT;
    }
    const bool is_epoch = x->type >= DR_TIME_SECONDS;
    if ((x->seen & ~1U & ~(1U << x->type)) != 0 ||
        (is_epoch && dr_age_first_s(x->age, x->type) > 1 && x->has_placeholder) ||
        (is_epoch && x->seen == 1 && !x->has_placeholder)) {
        dr_warn(x->warnings, DR_WARN_ITEMS_STAY, "rows stay if %s does not hold plausible %s",
                location, dr_time_type_words(x->type));
        return rc;
    }
    return rc;
}

/* The sample has chosen one of the two lengths. Looks for a row of the other that would be due. */
static enum dr_code warn_of_other_digits(struct dr_sqldb *db, struct writing *w, struct dr_err *err)
{
    const struct dr_sql_age *x = w->x;
    const unsigned other = DR_AGE_DAY_DIGITS + DR_AGE_MOMENT_DIGITS - x->digits;
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(db, nullptr, err);
    add_first_digits(w, other);
    add_digits(w, "<", x->age->cutoff < 0 ? 0 : x->age->cutoff / DR_SECOND_MS, other);
    if (dr_sql_number(&sql, "SELECT 1 FROM %s WHERE %s LIMIT 1", w->table->quoted, w->sql.data)) {
        dr_warn(x->warnings, DR_WARN_ITEMS_STAY,
                "%s.%s is read as %s, so old rows with %s stay; select them with ‹where›", x->table,
                w->column->name, dr_age_digits_words(x->digits), dr_age_digits_words(other));
    }
    dr_str_clear(&w->sql);
    return sql.rc;
}

/* A UNION compares as its column does, whether a type or a collation decides that. */
enum dr_code dr_sql_warn_of_spellings(struct dr_sqldb *db, const struct dr_sql_table *t,
                                      const struct dr_sql_column *c, struct dr_warnings *warnings,
                                      struct dr_err *err)
{
    if (c->logical != DR_LOGICAL_TEXT && !c->ignores_case &&
        dr_sqldb_info(db)->dialect != DR_SQL_SQLITE) {
        return DR_OK;
    }
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(db, nullptr, err);
    dr_sql_number(&sql, "SELECT %s FROM %s WHERE 1 = 0 UNION SELECT 'a' UNION SELECT 'A'",
                  c->quoted, t->quoted);
    DR_TRY(sql.rc);
    if (sql.count == 1) {
        dr_warn(
            warnings, DR_WARN_READ_AS,
            "the collation of %s.%s ignores case, so a tenant's value also selects other spellings",
            t->name, c->name);
    }
    return DR_OK;
}

static enum dr_code settle(struct dr_sqldb *db, struct dr_sql_age *x, struct writing *w,
                           struct dr_err *err)
{
    const struct dr_sql_reading own = {.dialect = dr_sqldb_info(db)->dialect,
                                       .quotes_enclose_names = true};
    DR_TRY(begin(db, x, w, err));
    DR_TRY(choose_type(w, x, err));
    x->age->reading = describe(w);
    DR_TRY(x->digits > 0 ? warn_of_other_digits(db, w, err) : DR_OK);
    DR_TRY(add_condition(w, err));
    if (w->tenant != nullptr) {
        DR_TRY(dr_sql_warn_of_spellings(db, w->table, w->tenant, x->warnings, err));
    }
    if (w->sql.len > (size_t)DR_SQL_EXPRESSION_BYTES_MAX / 4 * 3) {
        return dr_fail(err, DR_INPUT,
                       "older_than.ages: the condition would exceed %d bytes; use fewer different "
                       "ages, or leave out the tenants that have the default",
                       DR_SQL_EXPRESSION_BYTES_MAX / 4 * 3);
    }
    return dr_sql_translate(&own, "older_than", w->sql.data, x->arena, &x->condition, err);
}

enum dr_code dr_sql_age_settle(struct dr_sqldb *db, struct dr_sql_age *x, dr_wall_ms here,
                               struct dr_err *err)
{
    struct writing w;
    dr_age_fix(x->age, here, x->now);
    return end(&w, settle(db, x, &w, err));
}

/* ---- the oldest row ---- */

static enum dr_code take_oldest(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    const struct writing *w = arg;
    const struct dr_sql_age *x = w->x;
    const size_t group = (size_t)number_of(&v[0]);
    char text[2 * DR_AGE_TEXT_BYTES] = "";
    dr_wall_ms at = 0;
    if (x->digits > 0) {
        at = dr_age_read_digits(x->age, dr_or_empty(dr_sql_text(x->arena, &v[1])),
                                WESTMOST_OFFSET_S);
    } else if (x->type == DR_TIME_JULIAN) {
        at = (dr_wall_ms)((number_of(&v[1]) - julian_day_of_1970) * DR_DAY_MS + 0.5);
    } else if (x->type >= DR_TIME_SECONDS) {
        at = (dr_wall_ms)(number_of(&v[1]) * DR_SECOND_MS / (double)dr_time_per_second(x->type));
    } else if (w->column->logical == DR_LOGICAL_TIMESTAMPTZ) {
        at = (dr_wall_ms)number_of(&v[1]) * DR_SECOND_MS;
    } else if (v[1].type == DR_V_TEXT && v[1].len < sizeof text) {
        memcpy(text, v[1].data, v[1].len);
        at = dr_age_read_text(x->age, text, WESTMOST_OFFSET_S);
    }
    dr_age_note_oldest(x->age, at,
                       group < x->age->group_count ? x->age->group[group].span : x->age->span);
    return DR_OK;
}

static enum dr_code add_unheld(struct dr_sqldb *db, struct writing *w, struct dr_err *err)
{
    const struct dr_sql_age *x = w->x;
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    struct dr_sql_legal legal = {};
    if (!dr_legal_has_holds(x->holds)) {
        return DR_OK;
    }
    DR_TRY(dr_sql_table_read(db, x->schema, x->table, DR_SQL_FOR_GUARDS, &t, err));
    DR_TRY(dr_sql_legal_read(db, x->holds, t, x->arena, &legal, err));
    dr_sql_legal_add(&legal, &w->sql, &(bool){false});
    return DR_OK;
}

static enum dr_code find_oldest(struct dr_sqldb *db, const struct dr_sql_age *x, const char *where,
                                const char *zone, struct writing *w, struct dr_err *err)
{
    const bool has_groups = x->age->group_count > 0;
    DR_TRY(begin(db, x, w, err));
    dr_str_add(&w->sql, has_groups ? "SELECT " : "SELECT 0");
    DR_TRY(has_groups ? add_case(w, true, err) : DR_OK);
    dr_str_add(&w->sql, ", ");
    add_template(w, w->column->logical == DR_LOGICAL_TIMESTAMPTZ ? w->dialect->instant : "min(@c)",
                 0);
    dr_str_addf(&w->sql, " FROM %s WHERE ", w->table->quoted);
    dr_sql_add_where(&w->sql, where);
    DR_TRY(add_unheld(db, w, err));
    dr_str_add(&w->sql, has_groups ? " GROUP BY 1" : "");
    DR_TRY(selection_enter_zone(db, zone, x->arena, err));
    return query(db, w, take_oldest, w, err);
}

enum dr_code dr_sql_age_find_oldest(struct dr_sqldb *db, const struct dr_sql_age *x,
                                    const char *where, const char *zone, struct dr_err *err)
{
    struct writing w;
    enum dr_code rc = find_oldest(db, x, where, zone, &w, err);
    dr_sqldb_rollback(db);
    if (rc == DR_UNREACHABLE || rc == DR_BUSY) { /* it timed out, as the survey's count may */
        dr_err_clear(err);
        rc = DR_OK;
    }
    return end(&w, rc);
}
