/* SPDX-License-Identifier: Apache-2.0 */
/* Answers what the guards ask when a table is too large to count. One row that stays shows that not
 * all rows are selected, and it is usually at one end of the key. Runs on the planning thread. */
#include "adapters/sql_server/sql_private.h"

typedef void add_terms_fn(struct dr_sql_script *q, const struct sql_store_walk *w, bool *is_first);

/* The two ends get a few seconds each. The last look may take as long as a count. */
enum look { FROM_LAST, FROM_FIRST, ANYWHERE, LOOKS };

/* False if the server gave no answer. */
static bool ask(struct dr_sql_script *q, bool is_brief, int64_t *out)
{
    q->rc = is_brief ? dr_sql_undo_check_begin(q->db, NULL) : DR_OK;
    *out = dr_sql_send_number(q);
    if (is_brief) {
        dr_sql_undo_check_end(q->db);
    }
    return dr_sql_ok(q);
}

/* At the ends, CASE keeps the server from estimating the terms, so that it follows the key and
 * stops at the first row. The last look leaves it free to use any index. */
static void write_look(struct dr_sql_script *q, const struct sql_store_walk *w, enum look look,
                       add_terms_fn *add_terms, bool is_negated)
{
    const struct sql_store_table *t = w->table;
    bool is_first = false;
    dr_str_addf(&q->text, "SELECT 1 FROM %s WHERE %s(TRUE", t->from,
                look != ANYWHERE ? "CASE WHEN "
                : is_negated     ? "NOT "
                                 : "");
    add_terms(q, w, &is_first);
    dr_str_addc(&q->text, ')');
    if (look != ANYWHERE) {
        dr_str_addf(&q->text, " THEN 1 ELSE 0 END = %d", !is_negated);
    }
    for (uint32_t k = 0; look != ANYWHERE && k < t->key_count; k++) {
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
    for (enum look look = w->table->key_count > 0 ? FROM_LAST : FROM_FIRST; look < LOOKS; look++) {
        int64_t found = 0;
        DR_AUTO(script) struct dr_sql_script q = sql_store_script(s, w, NULL);
        write_look(&q, w, look, add_terms, is_negated);
        const bool misses_nulls = look == ANYWHERE && is_negated;
        if (ask(&q, look != ANYWHERE, &found) && (found != 0 || !misses_nulls)) {
            return found != 0 ? DR_EXTENT_PART : DR_EXTENT_ALL;
        }
    }
    return DR_EXTENT_UNKNOWN;
}

void sql_store_probe_selected(struct sql_store *s, const struct sql_store_walk *w,
                              struct dr_collection *c)
{
    int64_t rows = 0;
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(s->db, NULL, NULL);
    dr_str_addf(&q.text, "SELECT count(*) FROM (SELECT 1 FROM %s LIMIT %d) drover_first",
                w->table->from, DR_SMALL_ITEMS_MAX + 1);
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
