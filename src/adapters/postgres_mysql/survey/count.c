/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the selected rows, and answers what the guards ask without counting the others. One row
 * that stays shows that not all rows are selected, and it is usually at one end of the key. Runs on
 * the planning thread. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "sql/parse/facts.h"
#include "sql/text/sqltext.h"

constexpr int COUNTED_PER_SELECTED = 11; /* enough to tell whether a tenth is selected */

typedef void add_terms_fn(struct dr_sql_script *q, const struct sql_store_walk *w, bool *is_first);

/* The last look may take as long as a count. The others get a few seconds each. */
enum look { PRUNED, FROM_LAST, FROM_FIRST, ANYWHERE, LOOKS };

static bool is_at_end(enum look look)
{
    return look == FROM_LAST || look == FROM_FIRST;
}

/* A count of the table that stops at `most` rows. */
static void add_short_count(struct dr_sql_script *q, const struct sql_store_table *t, uint64_t most)
{
    dr_str_addf(&q->text, "SELECT count(*) FROM (SELECT 1 FROM %s LIMIT %" PRIu64 ") drover_first",
                t->from, most);
}

/* False if the server gave no answer. */
static bool ask(struct dr_sql_script *q, bool is_brief, int64_t *out)
{
    q->rc = is_brief ? dr_sql_undo_check_begin(q->db, nullptr) : DR_OK;
    *out = dr_sql_send_number(q);
    if (is_brief) {
        dr_sql_undo_check_end(q->db);
    }
    return dr_sql_ok(q);
}

/* At the ends, CASE keeps the server from estimating the terms, so that it follows the key and
 * stops at the first row. The other looks leave it free to use any index. */
static void write_look(struct dr_sql_script *q, const struct sql_store_walk *w, enum look look,
                       add_terms_fn *add_terms, bool is_negated)
{
    const struct sql_store_table *t = w->table;
    bool is_first = false;
    dr_str_addf(&q->text, "SELECT 1 FROM %s WHERE %s(TRUE", t->from,
                is_at_end(look) ? "CASE WHEN "
                : is_negated    ? "NOT "
                                : "");
    add_terms(q, w, &is_first);
    dr_str_addc(&q->text, ')');
    if (is_at_end(look)) {
        dr_str_addf(&q->text, " THEN 1 ELSE 0 END = %d", !is_negated);
    }
    for (uint32_t k = 0; is_at_end(look) && k < t->key_count; k++) {
        dr_str_addf(&q->text, "%s%s%s", k == 0 ? " ORDER BY " : ", ", t->column[t->key[k]].quoted,
                    look == FROM_LAST ? " DESC" : "");
    }
    dr_str_add(&q->text, " LIMIT 1");
}

/* DR_EXTENT_PART if a row meets the terms, or with `is_negated` if one does not. DR_EXTENT_ALL if
 * there is no such row. */
static enum dr_extent find_exception(struct sql_store *s, const struct sql_store_walk *w,
                                     add_terms_fn *add_terms, bool is_negated)
{
    /* In the order of the key, PostgreSQL would read every partition that is selected whole. */
    for (enum look look = w->table->is_partitioned ? PRUNED : FROM_LAST; look < LOOKS; look++) {
        int64_t found = 0;
        if (look == FROM_LAST && w->table->key_count == 0) {
            continue;
        }
        DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, nullptr);
        write_look(&q, w, look, add_terms, is_negated);
        const bool misses_nulls = !is_at_end(look) && is_negated;
        if (ask(&q, look != ANYWHERE, &found) && (found != 0 || !misses_nulls)) {
            return found != 0 ? DR_EXTENT_PART : DR_EXTENT_ALL;
        }
    }
    return DR_EXTENT_UNKNOWN;
}

static enum dr_code take_counts(void *arg, const struct dr_value *v, uint32_t count,
                                struct dr_err *err)
{
    struct dr_collection *c = arg;
    c->rows_total = (uint64_t)dr_sql_int(&v[0]);
    c->rows_matched = (uint64_t)dr_sql_int(&v[1]);
    return DR_OK;
}

/* Without an index, the selection reads the whole table anyway. */
static enum dr_code count_all(struct sql_store *s, const struct sql_store_walk *w,
                              struct dr_collection *c, struct dr_err *err)
{
    bool is_first = false;
    bool is_scan =
        w->spec.where == nullptr ||
        (!w->table->is_partitioned && !dr_sql_has_subquery(s->info->dialect, w->spec.where));
    for (uint32_t i = 0; is_scan && w->spec.where != nullptr && i < w->table->index_count; i++) {
        const struct dr_index *x = &w->table->index[i].shown;
        is_scan = !x->is_partial && !dr_sql_has_name(w->spec.where, x->field[0]);
    }
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    if (is_scan) {
        dr_str_add(&q.text, "SELECT count(*), count(CASE WHEN TRUE");
        sql_store_add_selection(&q, w, &is_first);
        dr_str_addf(&q.text, " THEN 1 END) FROM %s", w->table->from);
    } else {
        dr_str_addf(&q.text, "SELECT (SELECT count(*) FROM %s), count(*) FROM %s WHERE TRUE",
                    w->table->from, w->table->from);
        sql_store_add_selection(&q, w, &is_first);
    }
    return dr_sql_send(&q, take_counts, c);
}

/* PostgreSQL's planner also knows a table that has grown or was never analyzed. */
static uint64_t estimate_rows(struct dr_sql_script *q, const struct sql_store_table *t)
{
    const char *plan = q->is_pg ? dr_sql_string(q, "EXPLAIN SELECT FROM %s", t->from) : nullptr;
    const char *found = plan == nullptr ? nullptr : strstr(plan, " rows=");
    const int64_t rows =
        found == nullptr ? t->rows_estimate : strtoll(found + strlen(" rows="), nullptr, 10);
    return rows > 0 ? (uint64_t)rows : 0;
}

/* Whether a scan needs consent must not rest on an estimate, and one below the rows that were seen
 * is of no use. A count that stops early then tells whether many rows are selected. */
static enum dr_code estimate_total(struct sql_store *s, const struct sql_store_walk *w,
                                   bool is_scan, struct dr_collection *c, struct dr_err *err)
{
    const uint64_t selected = c->rows_matched + c->rows_held;
    const uint64_t least = selected < c->rows_total ? c->rows_total : selected + 1;
    const uint64_t most = COUNTED_PER_SELECTED * selected;
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(s->db, nullptr, err);
    uint64_t rows = estimate_rows(&q, w->table);
    c->is_total_estimated = true;
    const bool may_matter =
        is_scan && (!w->spec.drops_partitions || !dr_sql_is_many(c->rows_matched, rows));
    /* Stale statistics must not make a table pass for a queue (engine/plan/whole.c). */
    const bool seems_most = selected > rows / 2 && selected <= DR_SQL_SORTED_ROWS_MAX;
    if (most > least && (rows < least || may_matter || seems_most)) {
        add_short_count(&q, w->table, most);
        const uint64_t counted = (uint64_t)dr_sql_send_number(&q);
        rows = counted < most || counted > rows ? counted : rows;
    }
    c->rows_total = rows > least ? rows : least;
    return q.rc;
}

enum dr_code sql_store_count_selected(struct sql_store *s, const struct sql_store_walk *w,
                                      const struct sql_store_index *x, struct dr_collection *c,
                                      struct dr_err *err)
{
    const bool is_none =
        w->spec.written != nullptr && strcmp(w->spec.written, DR_PURGE_NO_ROW) == 0;
    const bool is_scan = x == nullptr && !w->spec.is_slice && !is_none;
    DR_TRY(sql_store_count_held(s, w, &c->rows_held, err));
    if (is_scan &&
        (!w->table->is_partitioned || w->spec.where == nullptr)) { /* else it may prune */
        return count_all(s, w, c, err);
    }
    DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, err);
    dr_str_add(&q.text, "SELECT (");
    add_short_count(&q, w->table, DR_SMALL_ITEMS_MAX + 1);
    dr_str_add(&q.text, "), ");
    struct sql_store_walk any_index = *w;
    any_index.index = nullptr;
    sql_store_add_count(s, &q, &any_index, x, false);
    DR_TRY(dr_sql_send(&q, take_counts, c));
    if (c->rows_total <= DR_SMALL_ITEMS_MAX) {
        return DR_OK;
    }
    if (c->rows_matched + c->rows_held >= c->rows_total &&
        find_exception(s, w, sql_store_add_choice, true) != DR_EXTENT_PART) {
        return count_all(s, w, c, err);
    }
    return estimate_total(s, w, is_scan, c, err);
}

void sql_store_probe_selected(struct sql_store *s, const struct sql_store_walk *w,
                              struct dr_collection *c)
{
    int64_t rows = 0;
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(s->db, nullptr, nullptr);
    add_short_count(&q, w->table, DR_SMALL_ITEMS_MAX + 1);
    const bool is_answered = ask(&q, false, &rows);
    const bool is_small = is_answered && rows <= DR_SMALL_ITEMS_MAX;
    /* The statistics include hidden rows, so they cannot show that this login sees any. */
    const bool may_be_blind = !is_answered && w->table->described->sight != DR_SEES_ALL;
    const int64_t estimate = may_be_blind ? 0 : w->table->rows_estimate;
    c->rows_total = (uint64_t)(is_small || rows > estimate ? rows : estimate);
    c->selected = !is_answered ? DR_EXTENT_UNKNOWN
                  : rows == 0  ? DR_EXTENT_PART
                               : find_exception(s, w, sql_store_add_choice, true);
}

static void add_childless(struct dr_sql_script *q, const struct sql_store_walk *w, bool *is_first)
{
    sql_store_add_selection(q, w, is_first);
    sql_store_add_unreferenced(q, w, is_first);
}

enum dr_extent sql_store_probe_referenced(struct sql_store *s, const struct sql_store_walk *w)
{
    const enum dr_extent extent = find_exception(s, w, add_childless, false);
    const bool is_none_selected =
        extent == DR_EXTENT_ALL && find_exception(s, w, sql_store_add_selection, false) == extent;
    return is_none_selected ? DR_EXTENT_PART : extent;
}
