/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out what a migration did where names and types do not show it: from PostgreSQL's catalog,
 * and from the oldest rows that stayed. A table that has not changed costs no statement, except
 * for its enums. Runs on the thread of the connection. */
#include <string.h>

#include <text/sql/rows/postgres_first_value.sql.h>
#include <text/sql/rows/postgres_no_first_value.sql.h>
#include <text/sql/rows/postgres_old_type.sql.h>
#include <text/sql/rows/postgres_reused_labels.sql.h>

#include "base/words.h"
#include "sql/rows/rows_private.h"

constexpr int SAMPLE_ROWS = 100;
constexpr int FIRST_ROWS = 10;
constexpr int NEARLY_ALL_PERCENT = 90;
/* instead of a percentage */
constexpr int UNKNOWN = -1;
constexpr int NO_ROWS = -2;

static void warn(struct sql_run *r, const struct sql_target *t, const char *column,
                 const char *text)
{
    text = dr_sql_format(&r->x, "%s: column %s %s", t->shown, column, text);
    if (sql_rows_ok(r)) {
        r->x.rc = dr_restore_warn(r->load->restore, t->shown, column, text, &r->err);
    }
}

bool sql_rows_is_same_table(const struct sql_target *t)
{
    const char *archived = t->part->shape->identity;
    return archived != nullptr && t->table->identity != nullptr &&
           strcmp(archived, t->table->identity) == 0;
}

/* ---- the rows that stayed ---- */

/* Adds "(the oldest rows) oldest", which have `expression` as the column v. */
static void add_oldest(struct sql_run *r, const struct sql_target *t, const char *expression,
                       int rows)
{
    const struct dr_sql_table *table = t->table;
    dr_str_addf(&r->x.text, "(SELECT %s AS v FROM %s", expression, t->from);
    for (uint32_t k = 0; k < table->key.count; k++) {
        dr_str_addf(&r->x.text, "%s%s.%s", k == 0 ? " ORDER BY " : ", ", table->quoted,
                    table->column[table->key.at[k]].quoted);
    }
    dr_str_addf(&r->x.text, " LIMIT %d) oldest", rows);
}

/* The percentage of the oldest rows that meet the condition, rounded down, or UNKNOWN or NO_ROWS.
 */
static int64_t measure_oldest(struct sql_run *r, const struct sql_target *t, const char *condition,
                              int rows)
{
    int64_t percent = UNKNOWN;
    if (condition == nullptr) {
        return percent;
    }
    const char *is_met = dr_sql_format(&r->x, "CASE WHEN %s THEN 100 ELSE 0 END", condition);
    const bool is_mariadb = r->x.dialect == DR_SQL_MARIADB;
    dr_str_addf(&r->x.text, "SELECT CAST(COALESCE(sum(v) %s count(*), %d) AS %s) FROM ",
                is_mariadb ? "DIV" : "/", NO_ROWS, is_mariadb ? "CHAR" : "text");
    add_oldest(r, t, is_met, rows);
    const char *answer = sql_rows_ask(r, "", SQL_TEXTS(nullptr));
    return answer != nullptr && dr_parse_i64(answer, &percent) ? percent : UNKNOWN;
}

/* Whether the table has rows, and none of the oldest meets the condition, which may be NULL. */
static bool is_unseen(struct sql_run *r, const struct sql_target *t, const char *condition)
{
    return measure_oldest(r, t, condition, SAMPLE_ROWS) == 0;
}

bool sql_rows_has_computed_default(const struct dr_sql_column *c)
{
    const char *sql = c->default_sql;
    return sql != nullptr && (strchr(sql, '(') != nullptr || strstr(sql, "TIME") != nullptr ||
                              strstr(sql, "DATE") != nullptr);
}

/* The condition that a column has `first`, or else its default. NULL if that is not a constant. */
static const char *match_value(struct sql_run *r, const struct sql_target *t,
                               const struct dr_sql_column *c, const char *first)
{
    const char *value = c->default_sql;
    if (first != nullptr) {
        struct dr_str literal = {};
        const struct dr_value v = {.type = DR_V_TEXT, .data = first, .len = strlen(first)};
        sql_rows_add_literal(t->table, c, nullptr, &v, &literal);
        value = dr_sql_keep(&r->x, &literal);
    } else if (value == nullptr || dr_starts_with(value, "NULL")) {
        return dr_sql_format(&r->x, "%s IS NULL", c->quoted);
    } else if (sql_rows_has_computed_default(c) || strcmp(value, "DEFAULT") == 0) {
        return nullptr;
    }
    return r->x.is_pg /* not every type has an operator for equality */
               ? dr_sql_format(&r->x, "%s::text = (%s)::%s::text", c->quoted, value, c->type)
               : r->x.dialect == DR_SQL_MARIADB
                     ? dr_sql_format(&r->x, "%s = DEFAULT(%s)", c->quoted, c->quoted)
                     : dr_sql_format(&r->x, "%s = %s", c->quoted, value);
}

/* ---- new columns ---- */

static const char *find_first_value(struct sql_run *r, const struct sql_target *t,
                                    const struct dr_sql_column *c)
{
    const char *found =
        r->x.dialect != DR_SQL_POSTGRES
            ? nullptr
            : sql_rows_ask(r, postgres_first_value_sql, SQL_TEXTS(t->table->quoted, c->name));
    return found == nullptr ? nullptr : found + 1;
}

/* A default that is set after ADD COLUMN does not reach the rows that are there. PostgreSQL may
 * show that: by a NULL in a row that is older than the default, or for lack of any row. Sets
 * *doubt_out if the answer is a guess. Only an integer key tells which rows came first. */
static bool was_left_null(struct sql_run *r, const struct sql_target *t,
                          const struct dr_sql_column *c, const char **doubt_out)
{
    const struct dr_sql_table *table = t->table;
    if (!c->is_nullable || c->default_sql == nullptr || dr_starts_with(c->default_sql, "NULL")) {
        return false;
    }
    const char *change =
        r->x.dialect != DR_SQL_POSTGRES
            ? "unknown"
            : sql_rows_ask(r, postgres_no_first_value_sql, SQL_TEXTS(table->quoted, c->name));
    if (change == nullptr) {
        return false;
    }
    const char *is_null = dr_sql_format(&r->x, "%s IS NULL", c->quoted);
    if (strcmp(change, "unknown") != 0 && sql_rows_is_same_table(t)) {
        const char *is_old =
            dr_sql_format(&r->x, "%s AND age(xmin) > age('%s'::xid)", is_null, change);
        const int64_t old = measure_oldest(r, t, is_old, SAMPLE_ROWS);
        if (old > 0 || old == NO_ROWS) {
            return true;
        }
        *doubt_out = "got its default after it was added, and gets that default";
    }
    const bool is_ordered =
        table->key.count == 1 && table->column[table->key.at[0]].logical == DR_LOGICAL_INTEGER;
    const int64_t percent = measure_oldest(r, t, is_null, is_ordered ? FIRST_ROWS : SAMPLE_ROWS);
    *doubt_out = percent >= NEARLY_ALL_PERCENT
                     ? "is new, and gets NULL like the oldest rows, not its default"
                 : percent > 0
                     ? "is new, and gets its default, but some of the oldest rows have NULL"
                     : *doubt_out;
    return percent >= NEARLY_ALL_PERCENT;
}

const char *sql_rows_study_added(struct sql_run *r, const struct sql_target *t,
                                 const struct dr_sql_column *c, bool *is_null_out)
{
    const char *first = find_first_value(r, t, c), *doubt = nullptr;
    if (first != nullptr && !is_unseen(r, t, match_value(r, t, c, first))) {
        return first;
    }
    if (first != nullptr) { /* it may have been a placeholder */
        doubt = dr_sql_format(
            &r->x,
            "was added with '%s', which the oldest rows do not have, so it gets today's default",
            first);
    } else if (sql_rows_is_open(t, c)) {
        *is_null_out = was_left_null(r, t, c, &doubt);
    }
    if ((!c->is_nullable && !c->has_default) || t->obstacle != nullptr || t->known->is_sampled) {
        return nullptr;
    }
    const int64_t percent = doubt != nullptr || *is_null_out
                                ? UNKNOWN
                                : measure_oldest(r, t, match_value(r, t, c, nullptr), SAMPLE_ROWS);
    if (percent >= 0 && percent < 50) {
        doubt = "is new, and most of the oldest rows lack the value that restored rows get";
    }
    if (doubt != nullptr) {
        warn(r, t, c->name,
             dr_sql_format(&r->x,
                           "%s; if that is wrong, give --fill-column %s=VALUE or repeat the "
                           "migration afterwards",
                           doubt, c->name));
    }
    return nullptr;
}

/* ---- names that were given away ---- */

/* A migration may also have copied the table, and kept the old one under another name. The new one
 * then has the keys of the rows that stayed. */
const char *sql_rows_trace_table(struct sql_run *r, const struct sql_target *t)
{
    const struct dr_sql_shape *shape = t->part->shape;
    const char *old =
        shape->identity == nullptr || t->table->identity == nullptr || sql_rows_is_same_table(t)
            ? nullptr
            : sql_rows_ask(
                  r,
                  "SELECT attrelid::regclass::text FROM pg_attribute WHERE attnum = -1 AND "
                  "attrelid = split_part(?::text, '/', 1)::oid AND "
                  "concat(attrelid, '/', xmin) = ?::text",
                  SQL_TEXTS(shape->identity, shape->identity));
    if (old == nullptr) {
        return nullptr;
    }
    const char *text = dr_sql_format(
        &r->x,
        "table %s is called %s now, and a new table has its name; choose one with --rename-table "
        "%s=%s or --rename-table %s=%s",
        t->shown, old, shape->table, old, shape->table, shape->table);
    dr_str_addf(&r->x.text,
                "SELECT CASE WHEN count(*) > 0 AND NOT bool_or(EXISTS (SELECT FROM %s n WHERE true",
                t->from);
    for (uint32_t k = 0; k < t->table->key.count; k++) {
        const char *name = t->table->column[t->table->key.at[k]].quoted;
        dr_str_addf(&r->x.text, " AND n.%s = o.%s", name, name);
    }
    dr_str_addf(&r->x.text, ")) THEN 'other' END FROM (SELECT * FROM %s LIMIT %d) o", old,
                SAMPLE_ROWS);
    if (sql_rows_ask(r, "", SQL_TEXTS(nullptr)) != nullptr) {
        return text;
    }
    if (sql_rows_ok(r)) {
        r->x.rc = dr_restore_warn(
            r->load->restore, t->shown, nullptr,
            dr_sql_format(&r->x, "%s. By default the new one gets the rows", text), &r->err);
    }
    return nullptr;
}

/* The catalog looks the same after "drop, add" and after "add, copy, drop, rename". The second
 * usually changes the type, and leaves values in the rows that stayed. Where the old column is
 * kept under another name, only a trigger can give both columns their values. */
bool sql_rows_trace_column(struct sql_run *r, const struct sql_target *t, struct sql_pair *p)
{
    const struct dr_sql_table *table = t->table;
    const struct dr_sql_column *same_name = dr_sql_table_column(table, p->from->name);
    if (!sql_rows_is_same_table(t) || p->from->number == 0) {
        return true;
    }
    for (uint32_t i = 0; i < table->column_count; i++) {
        p->successor =
            table->column[i].number == p->from->number ? table->column[i].name : p->successor;
    }
    p->is_replaced = same_name != nullptr && same_name->number != p->from->number;
    if (!p->is_replaced || same_name->is_generated || p->from->is_generated) {
        return true;
    }
    if (dr_fit_drops(&t->location, p->from->name)) {
        return false;
    }
    if (dr_fit_column_name(&t->location, p->from->name) != nullptr) {
        return strcmp(dr_fit_column_name(&t->location, p->from->name), p->from->name) == 0;
    }
    if (p->successor != nullptr) {
        return sql_rows_fills(&sql_rows_read_triggers(r, t->known)->insert, table->name,
                              p->successor);
    }
    const char *is_unset = p->from->type == nullptr || strcmp(p->from->type, same_name->type) != 0
                               ? nullptr
                               : match_value(r, t, same_name, find_first_value(r, t, same_name));
    return is_unset == nullptr ||
           !is_unseen(r, t, dr_sql_format(&r->x, "(%s) IS NOT TRUE", is_unset));
}

struct labelling {
    struct sql_run *run;
    const struct sql_target *target;
    struct sql_pair *pair;
};

static enum dr_code take_label(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    const struct labelling *l = arg;
    struct sql_run *r = l->run;
    const char *column = l->pair->from->name;
    const char *renamed = sql_rows_text(r, &v[1]);
    struct sql_label *label = sql_rows_alloc(r, 1, sizeof *label);
    if (label == nullptr) {
        return r->x.rc;
    }
    *label = (struct sql_label){l->pair->reused, sql_rows_text(r, &v[0])};
    l->pair->reused = label;
    const char *option = dr_sql_format(&r->x, "%s:%s", column, label->name);
    if (dr_fit_column_name(&l->target->location, option) == nullptr) {
        warn(r, l->target, column,
             dr_sql_format(&r->x,
                           "has a new label %s, and the archived one is called %s now; its rows "
                           "need --rename-column %s=%s",
                           label->name, renamed, option, renamed));
    }
    return r->x.rc;
}

/* ---- conversions ---- */

/* After a plain ALTER TABLE to a text, the rows that stayed can still be read as the old type. */
static bool was_computed(struct sql_run *r, const struct sql_target *t, const struct sql_pair *p)
{
    const char *old = r->x.is_pg && !t->known->is_sampled && p->from->logical != DR_LOGICAL_TEXT &&
                              (p->to->logical == DR_LOGICAL_TEXT || p->to->labels != nullptr)
                          ? sql_rows_ask(r, postgres_old_type_sql, SQL_TEXTS(p->from->type))
                          : nullptr;
    if (old == nullptr) {
        return false;
    }
    dr_str_addf(&r->x.text, "SELECT v::text::%s FROM ", old);
    add_oldest(r, t, p->to->quoted, SAMPLE_ROWS);
    dr_str_add(&r->x.text, " WHERE v IS NOT NULL LIMIT 1");
    return sql_rows_attempt(r, nullptr, nullptr) != DR_OK;
}

static bool has_zone(const struct dr_sql_column *c)
{
    return c->logical == DR_LOGICAL_TIMESTAMPTZ || strstr(c->type, " with time zone") != nullptr;
}

static const char *advise_zone(struct sql_run *r)
{
    const char *zone = dr_sql_login_zone(&r->x);
    if (!r->x.is_pg && strcmp(zone, "SYSTEM") == 0) {
        zone = dr_or_empty(sql_rows_ask(r, "SELECT CONCAT('SYSTEM (', @@system_time_zone, ')')",
                                        SQL_TEXTS(nullptr)));
    }
    const char *change = r->x.is_pg
                             ? "give drover's login that zone with ALTER ROLE ... SET timezone"
                             : "set the server's global time_zone to that";
    return dr_sql_format(&r->x,
                         "is converted in the time zone %s; if the migration ran in another, "
                         "first %s",
                         zone, change);
}

void sql_rows_study_pair(struct sql_run *r, const struct sql_target *t, struct sql_pair *p)
{
    const char *name = p->from->name;
    if (p->from->labels != nullptr && p->to->labels != nullptr && sql_rows_is_same_table(t)) {
        sql_rows_bind(r, postgres_reused_labels_sql, SQL_TEXTS(p->from->labels));
        dr_sql_send(&r->x, take_label, &(struct labelling){r, t, p});
    }
    if (p->is_retyped && !p->is_foreign && was_computed(r, t, p)) {
        warn(r, t, name,
             "seems to have been converted with USING, which drover cannot know; repeat that "
             "expression on the restored rows");
    }
    if (p->is_retyped && !p->is_foreign && r->x.dialect != DR_SQL_SQLITE &&
        has_zone(p->from) != has_zone(p->to)) {
        p->zone_advice = advise_zone(r);
        warn(r, t, name, p->zone_advice);
    }
}
