/* SPDX-License-Identifier: Apache-2.0 */
/* Asks EXPLAIN whether an index serves a look-up. On the connection's thread.
 *
 * A list of columns cannot tell: an index may be partial, exist only on each partition, or have
 * only the selective half of a key. But a planner prefers to scan a small table, and once that is
 * forbidden, it reads any index from end to end instead. So scans are forbidden, and an index
 * counts only if the search begins at its first column and leaves few rows.
 *
 * PostgreSQL is asked about many look-ups at once. The others are asked only if an index has one of
 * the columns, which is rare where the catalog has left a doubt. */
#include "sql/walk/lookup.h"

#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "base/words.h"
#include "sql/db/script.h"
#include "sql/table/table.h"
#include "sql/text/sqltext.h"

constexpr int LOOKUPS_AT_ONCE = 100;
constexpr size_t BLOCK_BYTES = 1024;
/* An index is too coarse if it gives more rows than this, and so many times more than match. */
constexpr int FEW_ROWS = 1000;
constexpr int WASTE_MAX = 10;

#define ALIAS "drover_lookup"

static bool is_compared(const struct dr_sql_lookup *l, const char *name)
{
    for (uint32_t i = 0; i < l->column_count; i++) {
        if (strcasecmp(l->column[i], name) == 0) {
            return true;
        }
    }
    return false;
}

static bool names_column(const struct dr_sql_lookup *l, const char *text)
{
    for (uint32_t i = 0; i < l->column_count; i++) {
        if (dr_sql_has_name(text, l->column[i])) {
            return true;
        }
    }
    return false;
}

static bool is_candidate(const struct dr_sql_lookup *l, const struct dr_sql_index *index)
{
    for (uint32_t i = 0; index->is_valid && !index->is_hidden && i < index->part_count; i++) {
        const int column = index->part[i].column;
        if (column >= 0 && is_compared(l, l->table->column[column].name)) {
            return true;
        }
    }
    return false;
}

static bool is_worth_asking(const struct dr_sql_lookup *l)
{
    if (l->table == nullptr || (l->table->is_partitioned && l->table->dialect == DR_SQL_POSTGRES)) {
        return true;
    }
    for (uint32_t i = 0; i < l->table->index_count; i++) {
        if (is_candidate(l, &l->table->index[i])) {
            return true;
        }
    }
    return false;
}

/* Clears a failure that is about the statement or one of its tables. */
static bool ignore_rejection(struct dr_sql_script *x)
{
    return dr_sql_ignore_error(x, DR_DENIED) || dr_sql_ignore_error(x, DR_INPUT) ||
           dr_sql_ignore_error(x, DR_NOT_FOUND);
}

/* ---- SQLite ---- */

/* A batch compares several columns as a tuple, from which SQLite does not conclude that they are
 * not NULL. IS has the same effect on a partial index. */
static bool sqlite_searches(struct dr_sql_script *x, const struct dr_sql_lookup *l,
                            const char *index)
{
    dr_str_addf(&x->text, "EXPLAIN QUERY PLAN SELECT 1 FROM %s INDEXED BY %s", l->quoted,
                dr_sql_name(x, index));
    for (uint32_t i = 0; i < l->column_count; i++) {
        dr_str_addf(&x->text, " %s %s %s (SELECT 1)", i == 0 ? "WHERE" : "AND",
                    dr_sql_name(x, l->column[i]), l->column_count > 1 ? "IS" : "=");
    }
    const struct dr_sql_rows rows = dr_sql_query(x, "%s", dr_or_empty(l->also));
    (void)ignore_rejection(x); /* a partial index that lacks rows */
    const char *plan = dr_sql_cell(&rows, 0, 3);
    const char *terms = strstr(plan, " (");
    return dr_starts_with(plan, "SEARCH ") && terms != nullptr && names_column(l, terms);
}

static void ask_sqlite(struct dr_sql_script *x, struct dr_sql_lookup *l)
{
    for (uint32_t i = 0; l->index == nullptr && i < l->table->index_count; i++) {
        const struct dr_sql_index *index = &l->table->index[i];
        if (!is_candidate(l, index)) {
            continue;
        }
        /* These two cannot be named, and a row's key is never the coarse half. */
        const bool is_key = index->is_primary && index->part_count == 1;
        if (is_key || sqlite_searches(x, l, index->name)) {
            l->index = dr_sql_format(x, "%s", index->name);
        }
    }
}

/* ---- MariaDB and MySQL ---- */

/* The values come from a join, because the server would look up a constant while planning. */
static void ask_mariadb(struct dr_sql_script *x, struct dr_sql_lookup *l)
{
    DR_AUTO(str) struct dr_str values = {};
    DR_AUTO(str) struct dr_str terms = {};
    DR_AUTO(str) struct dr_str indexes = {};
    for (uint32_t i = 0; i < l->column_count; i++) {
        const char *column = dr_sql_name(x, l->column[i]);
        dr_str_addf(&values, "%s%s AS drover_%u", i > 0 ? ", " : "", column, i);
        dr_str_addf(&terms, "%s%s = drover_%u", i > 0 ? " AND " : "", column, i);
    }
    for (uint32_t i = 0; i < l->table->index_count; i++) {
        if (is_candidate(l, &l->table->index[i])) {
            dr_str_addf(&indexes, "%s%s", indexes.len > 0 ? ", " : "",
                        dr_sql_name(x, l->table->index[i].name));
        }
    }
    const struct dr_sql_rows rows = dr_sql_query(
        x,
        "EXPLAIN SELECT 1 FROM (SELECT %s FROM %s LIMIT 2) drover_values STRAIGHT_JOIN %s " ALIAS
        " FORCE INDEX (%s) WHERE %s%s",
        values.data, l->quoted, l->quoted, indexes.data, terms.data, dr_or_empty(l->also));
    (void)ignore_rejection(x);
    const size_t shift = x->info->is_mysql ? 1 : 0; /* MySQL shows partitions before the type */
    for (size_t i = 0; i < rows.count; i++) {
        const char *type = dr_sql_cell(&rows, i, 3 + shift);
        const bool uses_values = strstr(dr_sql_cell(&rows, i, 7 + shift), "drover_") != nullptr;
        const bool is_coarse = l->column_count > 1 &&
                               strtoll(dr_sql_cell(&rows, i, 8 + shift), nullptr, 10) > FEW_ROWS;
        if (strcmp(dr_sql_cell(&rows, i, 2), ALIAS) == 0 && uses_values && !is_coarse &&
            (strcmp(type, "ref") == 0 || strcmp(type, "eq_ref") == 0)) {
            l->index = dr_sql_cell(&rows, i, 5 + shift);
        }
    }
}

/* ---- PostgreSQL ---- */

/* Only a bitmap is left, which is never built for the sake of an order or of its columns. */
static const struct dr_sqldb_setting only_bitmaps = {
    "SET enable_seqscan = off;\nSET enable_indexscan = off;\nSET enable_bitmapscan = on",
    "RESET enable_seqscan;\nRESET enable_indexscan;\nRESET enable_bitmapscan"};

enum { SCHEMA, TABLE, INDEX, FIRST_COLUMN, IS_WHOLE };

/* The values are subqueries, so that the plan has every partition and suits any value. */
static void add_query(struct dr_sql_script *x, const struct dr_sql_lookup *l, size_t number)
{
    const bool has_heirs = l->table != nullptr && l->table->heirs.count > 0;
    dr_str_addf(&x->text, "%s (SELECT 1 FROM %s%s " ALIAS "%zu_", number > 0 ? "," : "",
                has_heirs ? "ONLY " : "", l->quoted, number);
    for (uint32_t i = 0; i < l->column_count; i++) {
        const char *column = dr_sql_name(x, l->column[i]);
        dr_str_addf(&x->text, " %s %s = (SELECT (NULL::%s).%s)", i == 0 ? "WHERE" : "AND", column,
                    l->quoted, column);
    }
    dr_str_addf(&x->text, "%s)", dr_or_empty(l->also));
}

/* Appends the nodes that have this member. */
static void list_nodes(json_t *plan, const char *member, json_t *nodes)
{
    if (json_object_get(plan, member) != nullptr) {
        (void)json_array_append(nodes, plan);
    }
    DR_JSON_EACH (child, json_object_get(plan, "Plans")) {
        list_nodes(child, member, nodes);
    }
}

static struct dr_sql_rows read_indexes(struct dr_sql_script *x, const json_t *scans)
{
    dr_str_add(&x->text,
               "SELECT nspname::text, t.relname::text, i.relname::text, attname::text, indpred IS "
               "NULL FROM pg_catalog.pg_class t JOIN pg_catalog.pg_namespace n ON n.oid = "
               "t.relnamespace JOIN pg_catalog.pg_index ON indrelid = t.oid JOIN "
               "pg_catalog.pg_class i ON i.oid = indexrelid JOIN pg_catalog.pg_attribute ON "
               "attrelid = t.oid AND attnum = indkey[0] WHERE indisvalid AND t.relname IN (''");
    DR_JSON_EACH (scan, scans) {
        dr_str_addf(&x->text, ", %s", dr_sql_literal(x, dr_json_get_string(scan, "Relation Name")));
    }
    return dr_sql_query(x, ")");
}

/* In a small table all indexes cost the same, so the planner may have passed over a better one. */
static const char *judge_search(const struct dr_sql_lookup *l, const json_t *scan,
                                const json_t *search, const struct dr_sql_rows *indexes)
{
    const char *condition = dr_json_get_string(search, "Index Cond");
    const double found = json_number_value(json_object_get(search, "Plan Rows"));
    const double matching = json_number_value(json_object_get(scan, "Plan Rows"));
    const char *other = nullptr;
    if (!names_column(l, condition) || (found > FEW_ROWS && found > WASTE_MAX * matching)) {
        return nullptr;
    }
    for (size_t i = 0; i < indexes->count; i++) {
        const struct dr_sql_cell *row = indexes->at[i];
        if (strcmp(row[TABLE].text, dr_json_get_string(scan, "Relation Name")) != 0 ||
            strcmp(row[SCHEMA].text, dr_json_get_string(scan, "Schema")) != 0) {
            continue;
        }
        if (strcmp(row[INDEX].text, dr_json_get_string(search, "Index Name")) == 0 &&
            dr_sql_has_name(condition, row[FIRST_COLUMN].text)) {
            return row[INDEX].text;
        }
        if (row[IS_WHOLE].number != 0 && is_compared(l, row[FIRST_COLUMN].text)) {
            other = row[INDEX].text;
        }
    }
    return other;
}

static const char *judge_scan(const struct dr_sql_lookup *l, json_t *scan,
                              const struct dr_sql_rows *indexes)
{
    DR_AUTO(json) json_t *searches = json_array();
    list_nodes(scan, "Index Name", searches);
    DR_JSON_EACH (search, searches) {
        const char *index = judge_search(l, scan, search, indexes);
        if (index != nullptr) {
            return index;
        }
    }
    return nullptr;
}

/* Every partition needs an index. Their aliases begin with that of their table. */
static const char *judge_lookup(const struct dr_sql_lookup *l, const char *alias,
                                const json_t *scans, const struct dr_sql_rows *indexes)
{
    const char *first = nullptr;
    DR_JSON_EACH (scan, scans) {
        if (!dr_starts_with(dr_json_get_string(scan, "Alias"), alias)) {
            continue;
        }
        const char *index = judge_scan(l, scan, indexes);
        if (index == nullptr) {
            return nullptr;
        }
        first = first != nullptr ? first : index;
    }
    return first;
}

static void ask_postgres(struct dr_sql_script *x, struct dr_sql_lookup **lookup, size_t count)
{
    dr_str_add(&x->text, "EXPLAIN (VERBOSE, FORMAT JSON) SELECT");
    for (size_t i = 0; i < count; i++) {
        add_query(x, lookup[i], i);
    }
    x->setting = only_bitmaps;
    const struct dr_sql_rows rows = dr_sql_send_rows(x);
    if (ignore_rejection(x)) {
        if (count > 1) { /* one table must not hide the indexes of the others */
            ask_postgres(x, lookup, count / 2);
            ask_postgres(x, lookup + count / 2, count - count / 2);
        }
        return;
    }
    DR_AUTO(json) json_t *answer = json_loads(dr_sql_cell(&rows, 0, 0), 0, nullptr);
    DR_AUTO(json) json_t *scans = json_array();
    list_nodes(json_object_get(json_array_get(answer, 0), "Plan"), "Relation Name", scans);
    if (strstr(dr_sql_cell(&rows, 0, 0), "\"Index Cond\"") == nullptr) {
        return;
    }
    const struct dr_sql_rows indexes = read_indexes(x, scans);
    for (size_t i = 0; i < count; i++) {
        lookup[i]->index =
            judge_lookup(lookup[i], dr_sql_format(x, ALIAS "%zu_", i), scans, &indexes);
    }
}

/* ---- all of them ---- */

enum dr_code dr_sql_lookups_explain(struct dr_sqldb *db, struct dr_sql_lookup *lookup, size_t count,
                                    struct dr_arena *a, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, a, err);
    struct dr_sql_lookup *waiting[LOOKUPS_AT_ONCE];
    size_t waiting_count = 0;
    x.is_verbatim = true;
    for (struct dr_sql_lookup *l = lookup; l < lookup + count; l++) {
        l->index = nullptr;
        if (!is_worth_asking(l)) {
            continue;
        }
        if (x.dialect == DR_SQL_SQLITE) {
            ask_sqlite(&x, l);
        } else if (x.dialect == DR_SQL_MARIADB) {
            ask_mariadb(&x, l);
        } else {
            waiting[waiting_count++] = l;
        }
        if (waiting_count == LOOKUPS_AT_ONCE) {
            ask_postgres(&x, waiting, waiting_count);
            waiting_count = 0;
        }
    }
    if (waiting_count > 0) {
        ask_postgres(&x, waiting, waiting_count);
    }
    (void)dr_sql_ignore_error(&x, DR_BUSY);
    return x.rc;
}

enum dr_code dr_sql_column_has_index(struct dr_sqldb *db, const struct dr_sql_table *t,
                                     const char *column, bool *has_out, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    struct dr_sql_lookup l = {
        .table = t, .quoted = t->quoted, .column = &column, .column_count = 1};
    *has_out = true;
    for (const struct dr_sql_index *x = t->index; x < t->index + t->index_count; x++) {
        const int first = x->part_count > 0 ? x->part[0].column : -1;
        if (first >= 0 && is_compared(&l, t->column[first].name)) {
            return DR_OK;
        }
    }
    DR_TRY(dr_sql_lookups_explain(db, &l, 1, a, err));
    *has_out = l.index != nullptr;
    return DR_OK;
}
