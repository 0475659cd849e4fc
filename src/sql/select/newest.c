/* SPDX-License-Identifier: Apache-2.0 */
/* "keep_newest" as two conditions. The plan ranks the rows once. Each batch then finds the cutoff
 * of each of its parents, which is the oldest row that is kept, because the application may have
 * deleted some. Pure.
 *
 * The key breaks ties. Rows with NULL in a parent's column or in `by` are neither counted nor
 * selected. */
#include <inttypes.h>
#include <string.h>

#include "base/words.h"
#include "data/consent.h"
#include "data/warning.h"
#include "sql/select/select_private.h"
#include "sql/walk/lookup.h"

/* Puts the parent's columns in the order of an index that continues with `by`, if there is one. */
static void follow_index(struct selection_ranking *r, const struct dr_sql_index *x)
{
    const struct dr_sql_column *column = r->table->column;
    if (x->is_hidden || x->part_count <= r->by ||
        x->part[r->by].column != r->part[r->by] - column) {
        return;
    }
    for (uint32_t i = 0; i < r->by; i++) {
        uint32_t k = 0;
        while (k < r->by && x->part[i].column != r->part[k] - column) {
            k++;
        }
        if (k == r->by) {
            return;
        }
    }
    r->is_in_index = true;
    for (uint32_t i = 0; i < r->by; i++) {
        r->part[i] = &column[x->part[i].column];
        r->is_reversed[i] = x->part[i].is_descending != x->part[r->by].is_descending;
    }
}

enum dr_code selection_ranking_find(struct dr_sqldb *db, const struct dr_sql_selection *s,
                                    struct selection_ranking *r, struct dr_err *err)
{
    const struct dr_sql_table *t = r->table;
    const struct dr_newest *n = s->newest;
    bool is_indexed = s->allows_scan;
    r->by = n->per_count;
    r->has_zone = s->zone != nullptr;
    for (; r->count <= r->by; r->count++) {
        const bool is_by = r->count == r->by;
        DR_TRY(selection_find_column(t, "keep_newest", is_by ? n->by : n->per[r->count],
                                     &r->part[r->count], err));
        if (!is_indexed && (!is_by || r->by == 0)) {
            DR_TRY(dr_sql_column_has_index(db, t, r->part[r->count]->name, &is_indexed, err));
        }
    }
    for (uint32_t k = 0; k < t->key.count && t->key.count <= DR_KEY_PARTS_MAX; k++) {
        r->part[r->count++] = &t->column[t->key.at[k]];
    }
    if (t->key.count == 0 && t->column[t->column_count - 1].is_rowid) {
        r->part[r->count++] = &t->column[t->column_count - 1];
    }
    if (r->count == r->by + 1) {
        return dr_fail(err, DR_REFUSED,
                       "%s has no key, so ‹keep_newest› cannot tell its rows apart; add a "
                       "primary key",
                       t->name);
    }
    for (uint32_t i = 0; r->is_mysql && !r->is_in_index && i < t->index_count; i++) {
        follow_index(r, &t->index[i]);
    }
    return is_indexed ? DR_OK
                      : DR_REFUSE_WITHOUT(
                            s->is_few ? DR_CONSENT_REPEATED_SCAN : DR_CONSENT_SCAN, err,
                            "%s: no index begins with %s, so the table would be read again for "
                            "every row; create an index, or set ‹allow_scan›: true",
                            t->name, r->part[0]->name);
}

void selection_ranking_advise(const struct selection_ranking *r, struct dr_warnings *warnings)
{
    const struct dr_sql_table *t = r->table;
    struct selection_ranking tried = *r;
    for (uint32_t i = 0; !tried.is_in_index && i < t->index_count; i++) {
        follow_index(&tried, &t->index[i]);
    }
    /* Outside PostgreSQL, every index ends with the key. */
    const bool is_implied = t->dialect != DR_SQL_POSTGRES && r->by <= 1 &&
                            r->part[r->by] == r->part[r->by + 1] &&
                            selection_leads_index(t, r->part[0]);
    if (tried.is_in_index || is_implied) {
        return;
    }
    DR_AUTO(str) struct dr_str names = {};
    for (uint32_t i = 0; i <= r->by; i++) {
        dr_str_addf(&names, "%s%s", i > 0 ? ", " : "", r->part[i]->name);
    }
    dr_warn(warnings, DR_WARN_NEEDS_INDEX,
            "keep_newest sorts rows again for each batch; an index on %s (%s) avoids that", t->name,
            names.data);
}

static void add_parts(const struct selection_ranking *r, uint32_t from, uint32_t upto,
                      const char *suffix, struct dr_str *out)
{
    for (uint32_t i = from; i < upto; i++) {
        dr_str_addf(out, "%s%s.%s%s", i > from ? ", " : "", r->table->quoted, r->part[i]->quoted,
                    suffix);
    }
}

/* "drover_1, drover_2", with `infix` before each number. */
static void add_aliases(const char *infix, uint32_t from, uint32_t upto, struct dr_str *out)
{
    for (uint32_t i = from; i < upto; i++) {
        dr_str_addf(out, "%sdrover_%s%" PRIu32, i > from ? ", " : "", infix, i);
    }
}

/* Like add_parts, in a form that compares and sorts as an index does. MariaDB and MySQL compare
 * some types as texts or local times, and MySQL also sorts a TIMESTAMP so in some queries. */
static void add_comparable(const struct selection_ranking *r, uint32_t from, uint32_t upto,
                           const char *suffix, struct dr_str *out)
{
    const char *table = r->table->quoted;
    const bool may_differ = r->table->dialect == DR_SQL_MARIADB;
    for (uint32_t i = from; i < upto; i++) {
        const char *name = r->part[i]->quoted, *type = r->part[i]->base_type;
        dr_str_add(out, i > from ? ", " : "");
        if (may_differ && dr_is_listed(type, "enum set bit")) {
            dr_str_addf(out, "CAST(%s.%s AS UNSIGNED)%s", table, name, suffix);
        } else if (may_differ && r->has_zone && dr_is_listed(type, "timestamp")) {
            /* The zero date has no seconds. */
            dr_str_addf(out, "COALESCE(UNIX_TIMESTAMP(%s.%s), %s.%s + 0)%s", table, name, table,
                        name, suffix);
        } else {
            add_parts(r, i, i + 1, suffix, out);
        }
    }
}

/* Begins a query for the columns, as they are or to be compared. A parent is looked up as it is. */
static void add_columns(const struct selection_ranking *r, bool is_compared, struct dr_str *out)
{
    for (uint32_t i = 0; i < r->count; i++) {
        dr_str_add(out, i > 0 ? ", " : "(SELECT ");
        if (is_compared && i >= r->by) {
            add_comparable(r, i, i + 1, "", out);
        } else {
            dr_str_add(out, r->part[i]->quoted);
        }
        dr_str_addf(out, " AS drover_%" PRIu32, i);
    }
}

static void add_source(const struct selection_ranking *r, struct dr_str *out)
{
    dr_str_addf(out, " FROM %s WHERE (%s)", r->table->quoted, r->among);
    for (uint32_t i = 0; i <= r->by; i++) {
        dr_str_addf(out, " AND %s IS NOT NULL", r->part[i]->quoted);
    }
    dr_str_add(out, ") drover_newer WHERE ");
}

/* Restricts the rows to those of the parents that have a row which is due. */
static void add_due_parents(const struct selection_ranking *r, const char *due, struct dr_str *out)
{
    dr_str_add(out, " AND (");
    add_parts(r, 0, r->by, "", out);
    dr_str_add(out, ") IN (SELECT ");
    add_parts(r, 0, r->by, "", out);
    dr_str_addf(out, " FROM %s WHERE %s)", r->table->quoted, due);
}

/* One column of a parent's cutoff; NULL if it has too few rows. The parent is that of the row in
 * `outer`, or in the table itself if that is NULL. For `by` alone, an index without the key will
 * do. */
static void add_cutoff(const struct selection_ranking *r, uint32_t part, const char *outer,
                       struct dr_str *out)
{
    dr_str_add(out, "(SELECT drover_value FROM ");
    add_columns(r, false, out);
    dr_str_add(out, ", ");
    add_comparable(r, part, part + 1, " AS drover_value", out);
    add_source(r, out);
    for (uint32_t i = 0; i < r->by; i++) {
        dr_str_addf(out, "drover_%" PRIu32 " = ", i);
        if (outer == nullptr) {
            add_parts(r, i, i + 1, " AND ", out);
        } else {
            dr_str_addf(out, "%s.drover_%" PRIu32 " AND ", outer, i);
        }
    }
    dr_str_add(out, "1 = 1 ORDER BY ");
    /* Ordered by `by` alone, MySQL would go through the rows of all parents, newest first. */
    const uint32_t first = r->is_in_index ? 0 : r->by;
    for (uint32_t i = first; i < (part == r->by ? r->by + 1 : r->count); i++) {
        dr_str_addf(out, "%sdrover_%" PRIu32 "%s", i > first ? ", " : "", i,
                    r->is_reversed[i] ? "" : " DESC");
    }
    dr_str_addf(out, " LIMIT 1 OFFSET %" PRIu64 ")", r->kept - 1);
}

/* For MariaDB, which runs each subquery only once for each parent. */
static void add_comparison(const struct selection_ranking *r, struct dr_str *out)
{
    for (int i = 0; i < 2; i++) {
        dr_str_add(out, i == 0 ? "(" : " OR ");
        add_comparable(r, r->by, r->by + 1, i == 0 ? " < " : " = ", out);
        add_cutoff(r, r->by, nullptr, out);
    }
    dr_str_add(out, " AND (");
    add_comparable(r, r->by + 1, r->count, "", out);
    for (uint32_t i = r->by + 1; i < r->count; i++) {
        dr_str_add(out, i == r->by + 1 ? ") < (" : ", ");
        add_cutoff(r, i, nullptr, out);
    }
    dr_str_add(out, ")) IS TRUE");
}

/* The slice's rows. The newest of each parent gets `by` of the cutoff, and in a tie also its key.
 * Each LIMIT keeps planners from merging two tables, which would repeat the subqueries. */
static void add_cutoffs(const struct selection_ranking *r, const char *keys, struct dr_str *out)
{
    dr_str_add(out, "(SELECT drover_cut.*");
    for (uint32_t i = r->by + 1; i < r->count; i++) {
        dr_str_addf(out, ", CASE WHEN drover_%" PRIu32 " >= drover_cut_%" PRIu32 " THEN ", r->by,
                    r->by);
        add_cutoff(r, i, "drover_cut", out);
        dr_str_addf(out, " END AS drover_cut_%" PRIu32, i);
    }
    dr_str_add(out, " FROM (SELECT drover_slice.*, CASE WHEN drover_place = 1 THEN ");
    add_cutoff(r, r->by, "drover_slice", out);
    dr_str_addf(out, " END AS drover_cut_%" PRIu32 " FROM ", r->by);
    add_columns(r, true, out);
    dr_str_add(out, ", row_number() OVER (PARTITION BY ");
    add_parts(r, 0, r->by, "", out);
    dr_str_add(out, " ORDER BY ");
    add_comparable(r, r->by, r->by + 1, " DESC", out);
    dr_str_addf(out,
                ") AS drover_place FROM %s WHERE %s AND %s IS NOT NULL) drover_slice LIMIT %d) "
                "drover_cut LIMIT %d)",
                r->table->quoted, keys, r->part[r->by]->quoted, INT32_MAX, INT32_MAX);
}

/* A window hands the cutoff to the parent's other rows: PostgreSQL cannot see how many keys a slice
 * has, and would do a join in quadratic time. The row's own values are looked up, so one that
 * changes meanwhile stays. */
void selection_add_outranked(const struct selection_ranking *r, const char *keys,
                             struct dr_str *out)
{
    if (r->by == 0 || (r->table->dialect == DR_SQL_MARIADB && !r->is_mysql)) {
        add_comparison(r, out);
        return;
    }
    dr_str_add(out, "((");
    add_parts(r, 0, r->by, "", out);
    dr_str_add(out, ", ");
    add_comparable(r, r->by, r->count, "", out);
    /* When MySQL 8.4 looks a row up in a derived table, it forgets the subquery's WHERE, so there
     * that goes into a table of its own. */
    dr_str_add(out, r->is_mysql ? ") IN (SELECT * FROM (SELECT " : ") IN (SELECT ");
    add_aliases("", 0, r->count, out);
    dr_str_add(out, " FROM (SELECT ");
    add_aliases("", 0, r->count, out);
    for (uint32_t i = r->by; i < r->count; i++) {
        dr_str_addf(out, ", first_value(drover_cut_%" PRIu32 ") OVER (PARTITION BY ", i);
        add_aliases("", 0, r->by, out);
        dr_str_addf(out, " ORDER BY drover_place ROWS UNBOUNDED PRECEDING) AS drover_kept_%" PRIu32,
                    i);
    }
    dr_str_add(out, " FROM ");
    add_cutoffs(r, keys, out);
    dr_str_addf(out, " drover_cuts) drover_all WHERE drover_%" PRIu32 " < drover_kept_%" PRIu32,
                r->by, r->by);
    dr_str_addf(out, " OR drover_%" PRIu32 " = drover_kept_%" PRIu32 " AND (", r->by, r->by);
    add_aliases("", r->by + 1, r->count, out);
    dr_str_add(out, ") < (");
    add_aliases("kept_", r->by + 1, r->count, out);
    dr_str_addc(out, ')');
    if (r->is_mysql) {
        dr_str_addf(out, " LIMIT %" PRId64 ") drover_in", INT64_MAX);
    }
    dr_str_add(out, ")) IS TRUE");
}

/* Whether the rows can be sorted by what is read of this part of the key. */
static bool is_read_plainly(const struct dr_sql_column *c)
{
    return c->logical == DR_LOGICAL_INTEGER && strcmp(c->read, c->quoted) == 0;
}

/* The server sorts every row with these columns, often on disk, so none is there twice. Writes the
 * order of the result to `order`: by parent, and then by key. */
static void add_sorted_columns(const struct selection_ranking *r, struct dr_str *order,
                               struct dr_str *out)
{
    for (uint32_t i = 0; i < r->count; i++) {
        if (i == r->by) {
            continue;
        }
        dr_str_add(order, order->len > 0 ? ", " : "");
        if (i > r->by && is_read_plainly(r->part[i])) {
            dr_str_addf(order, "drover_read_%" PRIu32, i - r->by - 1);
        } else {
            dr_str_addf(out, "%s AS drover_%" PRIu32 ", ", r->part[i]->quoted, i);
            add_aliases("", i, i + 1, order);
        }
    }
}

void selection_add_ranked_query(const struct selection_ranking *r, const char *reads,
                                const char *names, const char *due, struct dr_str *out)
{
    struct selection_ranking sent = *r;
    DR_AUTO(str) struct dr_str among = {};
    dr_sql_add_where(&among, r->among);
    if (r->by > 0 && r->is_narrowed) {
        add_due_parents(r, due, &among);
    }
    sent.among = among.data;
    if (r->by == 0 && r->is_narrowed) { /* there is one cutoff, and nothing to rank */
        dr_str_addf(out, "SELECT %s FROM %s WHERE %s AND ", reads, r->table->quoted, due);
        add_comparison(&sent, out);
        dr_str_add(out, " ORDER BY ");
        add_parts(r, 1, r->count, "", out);
        return;
    }
    DR_AUTO(str) struct dr_str order = {};
    const bool are_all_due = strcmp(due, "(" DR_SQL_EVERY_ROW ")") == 0;
    dr_str_addf(out, "SELECT %s FROM (SELECT ", names);
    add_sorted_columns(r, &order, out);
    if (!are_all_due) {
        dr_str_addf(out, "(%s) IS TRUE AS drover_due, ", due);
    }
    dr_str_addf(out, "%s, row_number() OVER (%s", reads, r->by > 0 ? "PARTITION BY " : "");
    add_comparable(r, 0, r->by, "", out);
    dr_str_add(out, " ORDER BY ");
    add_comparable(r, r->by, r->count, " DESC", out);
    dr_str_add(out, ") AS drover_rank");
    add_source(&sent, out);
    dr_str_addf(out, "drover_rank > %" PRIu64 "%s ORDER BY %s", r->kept,
                are_all_due ? "" : " AND drover_due", order.data);
}
