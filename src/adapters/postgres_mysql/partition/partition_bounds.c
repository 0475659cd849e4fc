/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the partitions that a purge takes whole. Runs on the planning thread.
 *
 * A partition is dropped if the expression selects all that it could hold: its bounds are turned
 * into values of the column, and sql/text/sqlcover.h proves the expression for them. Any other
 * partition may still get rows, so it is only emptied, if all its present rows are selected. The
 * search for a row that is not selected ends at the first one. */
#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "adapters/postgres_mysql/partition/partition_private.h"
#include "base/array.h"
#include "base/words.h"
#include "sql/parse/facts.h"
#include "sql/text/sqlcover.h"
#include "sql/text/sqlscan.h"
#include "sql/text/sqltext.h"

constexpr int LEVELS_MAX = 8;

/* Each replacement reads the catalog and locks the table. For many small partitions, batches are
 * faster and disturb less. */
constexpr int SMALL_ROWS = 10000;
constexpr int SMALL_PARTITIONS_MAX = 16;

/* Expressions that MariaDB partitions by, and the first value of the column that gives @. */
static const struct {
    const char *shape, *inverse;
} keys[] = {
    {"@", "@"},
    {"to_days ( @ )", "FROM_DAYS(@)"},
    {"to_seconds ( @ )", "FROM_DAYS(@ DIV 86400) + INTERVAL (@ MOD 86400) SECOND"},
    {"year ( @ )", "MAKEDATE(@, 1)"},
    {"unix_timestamp ( @ )", "FROM_UNIXTIME(@)"},
    {"floor ( unix_timestamp ( @ ) )", "FROM_UNIXTIME(@)"},
    {"extract ( year_month from @ )", "STR_TO_DATE(@ * 100 + 1, '%Y%m%d')"},
    {"year ( @ ) * 100 + month ( @ )", "STR_TO_DATE(@ * 100 + 1, '%Y%m%d')"},
    {"( ( year ( @ ) * 100 ) + month ( @ ) )", "STR_TO_DATE(@ * 100 + 1, '%Y%m%d')"},
};

struct search {
    struct dr_partition p;
    struct dr_arena *arena; /* of `found` */
    struct dr_sql_whole_partitions *found;
    bool has_bad_text;
    bool may_empty;
    size_t small_count; /* of those whose rows are all selected */
};

enum method { DROP, RECHECK_AND_DROP, EMPTY };

/* A level's column, and how its bounds are read. */
struct key {
    const struct dr_sql_column *column; /* NULL: they cannot be read */
    const char *inverse;
};

/* ---- the text of bounds ---- */

/* The next comma or closing parenthesis of this level, or the end. */
static const char *skip_item(const char *at, enum dr_dialect dialect)
{
    for (int depth = 0; *at != '\0' && (depth > 0 || (*at != ',' && *at != ')'));) {
        depth += (*at == '(') - (*at == ')');
        at += dr_sql_scan_bytes(dialect, at);
    }
    return at;
}

const char **partition_split(struct dr_partition *p, const char *at)
{
    size_t count = 0;
    for (const char *end = at; *end == '(' || *end == ','; end = skip_item(end + 1, p->x.dialect)) {
        count++;
    }
    const char **item = dr_arena_array(p->x.arena, count + 1, sizeof *item);
    for (size_t i = 0; i < count; i++) {
        const char *from = at + 1 + strspn(at + 1, " \n");
        at = skip_item(from, p->x.dialect);
        item[i] = dr_sql_format(&p->x, "%.*s", (int)(at - from), from);
    }
    item[count] = nullptr;
    return item;
}

/* The values in the parentheses after `words`; none if the bound begins otherwise. */
static const char **values_after(struct dr_partition *p, const char *bound, const char *words)
{
    const bool is_there = bound != nullptr && dr_starts_with(bound, words);
    return partition_split(p, is_there ? bound + strlen(words) : "");
}

static const char **upper_values(struct dr_partition *p, const char *bound)
{
    static const char from[] = "FOR VALUES FROM ";
    if (!dr_starts_with(bound, from)) {
        return values_after(p, bound, "VALUES LESS THAN ");
    }
    const char *at = bound + strlen(from);
    while (*at == '(' || *at == ',') {
        at = skip_item(at + 1, false);
    }
    return values_after(p, at, ") TO ");
}

/* ---- values of the column ---- */

static struct key find_key(const struct dr_sql_table *t, const char *text)
{
    for (size_t i = 0; text != nullptr && i < sizeof keys / sizeof *keys; i++) {
        for (const struct dr_sql_column *c = t->column; c < t->column + t->column_count; c++) {
            if (t->dialect == DR_SQL_POSTGRES ? strcmp(text, c->quoted) == 0
                                              : dr_sql_has_shape(text, keys[i].shape, c->name)) {
                return (struct key){c, keys[i].inverse};
            }
        }
    }
    return (struct key){};
}

static bool is_time(const struct dr_sql_column *c)
{
    return c->logical == DR_LOGICAL_DATE || c->logical == DR_LOGICAL_TIMESTAMP ||
           c->logical == DR_LOGICAL_TIMESTAMPTZ;
}

/* NULL for MINVALUE and MAXVALUE. */
static const char *to_value(struct dr_partition *p, const struct key *k, const char *bound)
{
    const struct dr_sql_column *c = k->column;
    struct dr_str text = {};
    if (bound == nullptr || strcasecmp(bound, "MINVALUE") == 0 ||
        strcasecmp(bound, "MAXVALUE") == 0) {
        return nullptr;
    }
    for (const char *at = k->inverse; *at != '\0'; at++) {
        dr_str_addn(&text, *at == '@' ? bound : at, *at == '@' ? strlen(bound) : 1);
    }
    const char *type = p->store->is_pg                 ? c->type
                       : c->logical == DR_LOGICAL_DATE ? "DATE"
                       : c->logical == DR_LOGICAL_TIME ? "TIME(6)"
                       : is_time(c)                    ? "DATETIME(6)"
                                                       : nullptr;
    const char *value = dr_sql_keep(&p->x, &text);
    return type == nullptr ? value : dr_sql_format(&p->x, "CAST(%s AS %s)", value, type);
}

/* The value just below, or NULL if the type has no such thing. */
static const char *value_below(struct dr_partition *p, const struct dr_sql_column *c,
                               const char *value)
{
    const bool is_pg = p->store->is_pg;
    const bool has_fraction =
        is_pg ? strstr(c->type, "(0)") == nullptr : strchr(c->type, '(') != nullptr;
    const char *unit = c->logical == DR_LOGICAL_DATE ? "DAY"
                       : has_fraction                ? "MICROSECOND"
                                                     : "SECOND";
    if (c->logical == DR_LOGICAL_INTEGER || (is_pg && c->logical == DR_LOGICAL_DATE)) {
        return dr_sql_format(&p->x, "%s - 1", value);
    }
    return !is_time(c) ? nullptr
           : is_pg     ? dr_sql_format(&p->x, "%s - INTERVAL '1 %s'", value, unit)
                       : dr_sql_format(&p->x, "%s - INTERVAL 1 %s", value, unit);
}

/* False for a bound that says nothing about the column, such as DEFAULT or a hash. */
static bool read_span(struct dr_partition *p, const struct key *k, const struct partition_entry *e,
                      struct dr_sql_span *out)
{
    const bool is_pg = p->store->is_pg;
    const char **listed = values_after(p, e->bound, is_pg ? "FOR VALUES IN " : "VALUES IN ");
    const char **upper = upper_values(p, e->bound);
    const char **lower = is_pg ? values_after(p, e->bound, "FOR VALUES FROM ")
                               : values_after(p, e->below, "VALUES LESS THAN ");
    if (listed[0] != nullptr ? strcmp(k->inverse, "@") != 0 : !upper[0]) {
        return false;
    }
    out->column = k->column->name;
    out->is_list = listed[0] != nullptr;
    out->listed = listed;
    for (const char **value = listed; *value != nullptr; value++) {
        *value = to_value(p, k, *value);
    }
    out->low = to_value(p, k, lower[0]);
    out->high = to_value(p, k, upper[0]);
    /* With further columns, rows may have the first value of the upper bound. */
    if (out->high != nullptr && (upper[1] == nullptr || strcmp(upper[1], "MINVALUE") == 0)) {
        const char *below = value_below(p, k->column, out->high);
        out->is_high_open = below == nullptr;
        out->high = below == nullptr ? out->high : below;
    }
    return true;
}

/* ---- proving ---- */

/* False if the server cannot evaluate it. */
static bool ask_is_zero(struct dr_partition *p)
{
    p->x.zone = p->spec.zone;
    const int64_t number = dr_sql_send_number(&p->x);
    p->x.zone = nullptr;
    return !partition_ignore_error(p, nullptr) && dr_sql_ok(&p->x) && number == 0;
}

/* The values get the column's type and collation from the first, empty branch of the union. */
static enum dr_code holds(void *arg, const char *column, const char *const *values,
                          const char *condition, const char *constant, bool *out,
                          struct dr_err *err)
{
    struct dr_partition *p = arg;
    dr_str_addf(&p->x.text, "SELECT count(*) FROM (SELECT %s FROM %s WHERE FALSE",
                dr_sql_name(&p->x, column), p->table->quoted);
    for (; *values != nullptr; values++) {
        dr_str_addf(&p->x.text, " UNION ALL SELECT %s", *values);
    }
    dr_str_addf(&p->x.text, ") AS %s WHERE CASE WHEN ", dr_sql_name(&p->x, p->table->name));
    dr_sql_add_where(&p->x.text, condition);
    dr_str_add(&p->x.text, " THEN FALSE ELSE TRUE END");
    *out = ask_is_zero(p);
    if (*out && constant != nullptr) {
        dr_str_add(&p->x.text, "SELECT ");
        dr_sql_add_where(&p->x.text, constant);
        dr_str_add(&p->x.text, " IS NULL");
        *out = ask_is_zero(p);
    }
    return p->x.rc;
}

/* Why a partition stays although all that it can hold is selected, or NULL. */
static const char *find_use(struct dr_partition *p, const struct key *k,
                            const struct dr_sql_span *span)
{
    const char *const high[] = {span->high, nullptr};
    bool is_past = true;
    if (!span->is_list && span->high == nullptr) {
        return "it has no upper bound";
    }
    if (is_time(k->column)) {
        const char *now = k->column->logical == DR_LOGICAL_DATE ? "CURRENT_DATE" : "now()";
        p->x.rc = holds(p, span->column, span->is_list ? span->listed : high,
                        dr_sql_format(&p->x, "%s < %s", k->column->quoted, now), nullptr, &is_past,
                        p->x.err);
    }
    return is_past ? nullptr : "it takes the rows of the present or the future";
}

static struct dr_sql_whole_partition *add_whole(struct search *s, const char *name)
{
    struct dr_sql_whole_partitions *found = s->found;
    DR_ARRAY_GROW_IN(s->arena, found->at, found->count, found->room);
    found->at[found->count] =
        (struct dr_sql_whole_partition){.name = dr_arena_strdup(s->arena, name)};
    return &found->at[found->count++];
}

static void keep(struct search *s, const char *name, const char *why)
{
    add_whole(s, name)->why_kept = dr_arena_strdup(s->arena, why);
}

/* The rows are looked at too: MariaDB puts NULL and invalid dates into the first partition. */
static bool take(struct search *s, const struct partition_entry *e, enum method method)
{
    struct dr_partition *p = &s->p;
    p->is_emptied = method == EMPTY;
    p->siblings = e->siblings;
    const char *obstacle = nullptr;
    uint64_t unexpected_rows = 0;
    uint64_t rows = 0;
    DR_AUTO(json) json_t *definition = p->dialect->define(p, e->id, &obstacle);
    p->definition = definition;
    if (obstacle == nullptr && definition == nullptr) {
        obstacle = "its definition cannot be read";
    }
    if (obstacle == nullptr) {
        rows = partition_count(p, &unexpected_rows);
        obstacle = unexpected_rows > 0
                       ? dr_sql_format(&p->x, "%" PRIu64 " of its rows must stay", unexpected_rows)
                       : partition_find_read_obstacle(p, rows);
    }
    if (obstacle != nullptr) {
        keep(s, e->name, obstacle);
    } else {
        DR_AUTO(json)
        json_t *step = json_pack("{s:s, s:b, s:O}", "name", e->name, "recheck", method != DROP,
                                 "definition", definition);
        DR_AUTO(free) char *text = dr_json_text(step);
        struct dr_sql_whole_partition *whole = add_whole(s, e->name);
        s->has_bad_text |= text == nullptr;
        whole->text = dr_arena_strdup(s->arena, dr_or_empty(text));
        whole->rows = rows;
        whole->is_emptied = p->is_emptied;
    }
    return obstacle == nullptr;
}

/* Its rows, up to SMALL_ROWS, if all are selected. Otherwise 0, also if the server cannot evaluate
 * the expression on the partition alone. */
static int64_t count_if_selected(struct dr_partition *p, const struct partition_entry *e)
{
    int64_t rows = 0;
    if (!partition_has_unselected(p, e->rows)) {
        rows = dr_sql_number(&p->x, "SELECT count(*) FROM (SELECT 1 FROM %s LIMIT %d) drover_rows",
                             e->rows, SMALL_ROWS);
    }
    (void)partition_ignore_error(p, nullptr);
    return rows;
}

/* Returns whether the partition is now among those found. After a time-out the others are left to
 * the walk too, since each could take as long. */
static bool try_emptying(struct search *s, const struct partition_entry *e)
{
    const size_t count = s->found->count;
    if (!s->may_empty || e->has_partitions || !dr_sql_ok(&s->p.x)) {
        return false;
    }
    const int64_t rows = count_if_selected(&s->p, e);
    const bool is_small = rows > 0 && rows < SMALL_ROWS;
    s->small_count += is_small;
    if (rows == SMALL_ROWS || (is_small && s->small_count <= SMALL_PARTITIONS_MAX)) {
        (void)take(s, e, EMPTY);
    }
    if (dr_sql_ignore_error(&s->p.x, DR_BUSY) || dr_sql_ignore_error(&s->p.x, DR_UNREACHABLE)) {
        s->found->count = count;
        s->may_empty = false;
        keep(s, e->name, "its rows could not be checked in time; raise read_timeout in the URL");
    }
    return s->found->count > count;
}

/* An age spares what lies before its first day, so it never covers the lowest partition. That is
 * dropped all the same if it has no such row, which is checked again once it is detached. */
static bool is_covered_by_age(struct dr_partition *p, const struct key *k,
                              const struct partition_entry *e, struct dr_sql_span span,
                              struct dr_sql_cover *cover)
{
    static const char first_day[] = "'1970-01-02'";
    bool is_covered = false;
    if (span.is_list || !is_time(k->column) || strstr(p->spec.where, first_day) == nullptr ||
        !dr_sql_ok(&p->x)) {
        return false;
    }
    span.low = to_value(p, &(struct key){k->column, "@"}, first_day);
    p->x.rc = dr_sql_covers(cover, p->spec.where, &span, &is_covered, p->x.err);
    cover->is_indirect = true;
    is_covered = is_covered && !partition_has_unselected(p, e->rows);
    return !partition_ignore_error(p, nullptr) && is_covered;
}

// NOLINTNEXTLINE(misc-no-recursion): LEVELS_MAX limits it
static void search_level(struct search *s, const char *id, const struct dr_sql_span *outer,
                         int depth)
{
    struct dr_partition *p = &s->p;
    struct partition_level level = {};
    size_t taken = 0;
    p->dialect->list(p, id, &level);
    const struct key k = find_key(p->table, level.key);
    if (depth == 0 && level.count == 0) {
        s->found->why_none = "the table has no partitions";
    }
    for (size_t i = 0; dr_sql_ok(&p->x) && i < level.count; i++) {
        const struct partition_entry *e = &level.entry[i];
        struct dr_sql_span span = {.outer = outer};
        struct dr_sql_cover cover = {.holds = holds, .arg = p, .is_mariadb = !p->store->is_pg};
        const bool has_span = k.column != nullptr && read_span(p, &k, e, &span);
        bool is_covered = false;
        if (has_span && dr_sql_ok(&p->x)) {
            p->x.rc = dr_sql_covers(&cover, p->spec.where, &span, &is_covered, p->x.err);
            is_covered = is_covered || is_covered_by_age(p, &k, e, span, &cover);
        }
        const char *use = is_covered ? find_use(p, &k, &span) : nullptr;
        if (!is_covered && e->has_partitions && depth < LEVELS_MAX) {
            search_level(s, e->id, has_span ? &span : outer, depth + 1);
        } else if (is_covered && use == nullptr && taken + 1 < level.count) {
            taken += take(s, e, cover.is_indirect || cover.is_mariadb ? RECHECK_AND_DROP : DROP);
        } else if (!try_emptying(s, e) && is_covered) {
            keep(s, e->name, use != nullptr ? use : "it is the last partition");
        }
    }
}

/* The first table of detached rows that any operation has left, or NULL. */
static const char *find_detached(struct dr_partition *p)
{
    const struct dr_sql_rows rows = partition_ask(
        p,
        "SELECT CONCAT(table_schema, '.', table_name) FROM information_schema.tables WHERE "
        "table_name LIKE 'drover!_detached!_%' ESCAPE '!' ORDER BY 1 LIMIT 1",
        nullptr, nullptr);
    return rows.count == 0 ? nullptr : dr_sql_cell(&rows, 0, 0);
}

enum dr_code sql_store_survey_partitions(struct sql_store *s, const struct sql_store_walk *w,
                                         bool may_empty, struct dr_arena *a,
                                         struct dr_sql_whole_partitions *out, struct dr_err *err)
{
    struct search search = {.arena = a, .found = out};
    /* A subquery may have another value later, and its tables are not locked. */
    search.may_empty = may_empty && !dr_sql_has_subquery(s->info->dialect, w->spec.where);
    partition_init(&search.p, s, w->table->shown, err);
    search.p.walked = w->table;
    search.p.spec = w->spec;
    partition_load_table(&search.p);
    if (w->table->legal.held != nullptr || w->table->legal.reader != nullptr) {
        out->why_none = "the table is under a legal hold";
    } else if (search.p.x.rc == DR_OK) {
        search_level(&search, nullptr, nullptr, 0);
    }
    const char *detached = find_detached(&search.p);
    out->detached = detached == nullptr ? nullptr : dr_arena_strdup(a, detached);
    const enum dr_code rc =
        search.has_bad_text && search.p.x.rc == DR_OK ? dr_fail_text(err) : search.p.x.rc;
    partition_fini(&search.p);
    return rc;
}
