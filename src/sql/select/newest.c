/* SPDX-License-Identifier: Apache-2.0 */
/* "keep_newest" as two conditions. The plan ranks the rows once. Each batch then asks whether
 * enough newer rows are still there, because the application may have deleted some. Pure.
 *
 * The key breaks ties. Rows with NULL in a parent's column or in `by` are neither counted nor
 * selected. */
#include <inttypes.h>

#include "sql/select/select_private.h"

enum { PARTS_MAX = DR_AGE_PARENT_PARTS_MAX + 1 + DR_KEY_PARTS_MAX };

/* The parent's columns, then `by`, then the key. */
struct ranking {
    const struct dr_sql_table *table;
    const struct dr_sql_column *part[PARTS_MAX];
    uint32_t by, count;
    const char *among;
};

static enum dr_code find_parts(const struct dr_sql_selection *s, struct ranking *r,
                               struct dr_err *err)
{
    const struct dr_sql_table *t = r->table;
    const struct dr_newest *n = s->newest;
    bool is_indexed = s->allows_scan;
    r->by = n->per_count;
    for (; r->count <= r->by; r->count++) {
        const bool is_by = r->count == r->by;
        DR_TRY(selection_find_column(t, "keep_newest", is_by ? n->by : n->per[r->count],
                                     &r->part[r->count], err));
        is_indexed |= (!is_by || r->by == 0) && selection_leads_index(t, r->part[r->count]);
    }
    for (uint32_t k = 0; k < t->key.count && t->key.count <= DR_KEY_PARTS_MAX; k++) {
        r->part[r->count++] = &t->column[t->key.at[k]];
    }
    if (t->key.count == 0 && t->column[t->column_count - 1].is_rowid) {
        r->part[r->count++] = &t->column[t->column_count - 1];
    }
    if (r->count == r->by + 1) {
        return dr_fail(err, DR_REFUSED,
                       "%s has no key, so \"keep_newest\" cannot tell its rows apart; add a "
                       "primary key",
                       t->name);
    }
    return is_indexed ? DR_OK
                      : dr_fail(err, DR_REFUSED,
                                "%s: no index begins with %s, so the table would be read again for "
                                "every row; create an index, or set \"allow_scan\": true",
                                t->name, r->part[0]->name);
}

static void add_parts(const struct ranking *r, uint32_t from, uint32_t upto, const char *suffix,
                      struct dr_str *out)
{
    for (uint32_t i = from; i < upto; i++) {
        dr_str_addf(out, "%s%s.%s%s", i > from ? ", " : "", r->table->quoted, r->part[i]->quoted,
                    suffix);
    }
}

/* "drover_1, drover_2" */
static void add_aliases(uint32_t from, uint32_t upto, struct dr_str *out)
{
    for (uint32_t i = from; i < upto; i++) {
        dr_str_addf(out, "%sdrover_%" PRIu32, i > from ? ", " : "", i);
    }
}

static void add_columns(const struct ranking *r, struct dr_str *out)
{
    dr_str_add(out, "(SELECT ");
    for (uint32_t i = 0; i < r->count; i++) {
        dr_str_addf(out, "%s%s AS drover_%" PRIu32, i > 0 ? ", " : "", r->part[i]->quoted, i);
    }
}

static void add_source(const struct ranking *r, struct dr_str *out)
{
    dr_str_addf(out, " FROM %s WHERE (%s)", r->table->quoted, r->among);
    for (uint32_t i = 0; i <= r->by; i++) {
        dr_str_addf(out, " AND %s IS NOT NULL", r->part[i]->quoted);
    }
    dr_str_add(out, ") drover_newer WHERE ");
}

static void add_ranked(const struct ranking *r, uint64_t count, struct dr_str *out)
{
    dr_str_addc(out, '(');
    add_parts(r, r->by + 1, r->count, "", out);
    dr_str_add(out, ") IN (SELECT ");
    add_aliases(r->by + 1, r->count, out);
    dr_str_add(out, " FROM ");
    add_columns(r, out);
    dr_str_addf(out, ", row_number() OVER (%s", r->by > 0 ? "PARTITION BY " : "");
    add_parts(r, 0, r->by, "", out);
    dr_str_add(out, " ORDER BY ");
    add_parts(r, r->by, r->count, " DESC", out);
    dr_str_add(out, ") AS drover_rank");
    add_source(r, out);
    dr_str_addf(out, "drover_rank > %" PRIu64 ")", count);
}

static void add_outranked(const struct ranking *r, uint64_t count, struct dr_str *out)
{
    dr_str_add(out, "(SELECT 1 FROM ");
    add_columns(r, out);
    add_source(r, out);
    for (uint32_t i = 0; i <= r->by; i++) {
        dr_str_addf(out, "drover_%" PRIu32 " %s ", i, i < r->by ? "=" : ">=");
        add_parts(r, i, i + 1, " AND ", out);
    }
    dr_str_addc(out, '(');
    add_aliases(r->by, r->count, out);
    dr_str_add(out, ") > (");
    add_parts(r, r->by, r->count, "", out);
    dr_str_addf(out, ") LIMIT 1 OFFSET %" PRIu64 ") IS NOT NULL", count - 1);
}

enum dr_code selection_newest(const struct dr_sql_selection *s, const struct dr_sql_table *t,
                              struct dr_str *ranked, struct dr_str *outranked, struct dr_err *err)
{
    struct ranking r = {.table = t, .among = s->among};
    DR_TRY(find_parts(s, &r, err));
    add_ranked(&r, s->newest->count, ranked);
    add_outranked(&r, s->newest->count, outranked);
    return DR_OK;
}
