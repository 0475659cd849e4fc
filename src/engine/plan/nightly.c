/* SPDX-License-Identifier: Apache-2.0 */
/* The guards of a job that runs every night. Pure. */
#include "engine/plan/nightly.h"

#include "engine/request/age.h"
#include "sql/text/sqltext.h"

enum { GROWTH_MAX = 2, FEW_ITEMS = 100 }; /* what counts as usual after the last run */

const char *dr_plan_evaluated_where(const json_t *job)
{
    const json_t *moment = json_object_get(job, "moment");
    return dr_json_get_text_or(moment, "fixed_where", dr_json_get_string(moment, "where"));
}

static bool has_word(const char *where, const char *words)
{
    struct dr_sql_token t = {where, 0};
    do {
        t = dr_sql_token_after(t);
    } while (t.len > 0 && !dr_sql_token_is(t, words));
    return t.len > 0;
}

static bool reads_clock(const struct dr_request *r)
{
    return has_word(dr_json_get_string(r->json, "where"),
                    "now 'now' 'today' 'yesterday' current_timestamp current_date curdate "
                    "sysdate localtimestamp utc_timestamp utc_date unix_timestamp unixepoch "
                    "clock_timestamp statement_timestamp transaction_timestamp");
}

/* SQLite has `x IN table`. */
static bool names_table_after_in(const char *where)
{
    struct dr_sql_token t = {where, 0};
    do {
        t = dr_sql_token_after(t);
    } while (t.len > 0 && (!dr_sql_token_is(t, "in") || dr_sql_token_after(t).at[0] == '('));
    return t.len > 0;
}

/* The plan fixes the keys in slices if a function may hide such a query. */
static bool reads_other_rows(const struct dr_request *r)
{
    const char *where = dr_plan_evaluated_where(r->json);
    return has_word(where, "select table") || names_table_after_in(where) ||
           json_object_get(r->json, "slices") != NULL;
}

bool dr_plan_is_nightly(const struct dr_plan *p)
{
    const struct dr_request *r = p->request;
    return r->age != NULL || r->is_policy || r->earlier_items > 0 || reads_clock(r);
}

void dr_plan_advise_index(struct dr_plan *p, const char *statement)
{
    if (!p->request->allow_scan) {
        dr_warn(p->warnings, DR_WARN_NEEDS_INDEX,
                "without an index, every run reads everything: %s", statement);
    }
}

static bool selects_by_time(const struct dr_request *r)
{
    return (r->age != NULL && r->age->has_limit) || reads_clock(r);
}

/* All of a table falls due when its writers pause, which must not fail a nightly job. An age cannot
 * be a catch-all condition, and an earlier run shows that a condition on the row itself is not one.
 * The size is limited even so, because a migration may have changed what the column means. */
bool dr_plan_may_take_all(const struct dr_plan *p, const struct dr_collection *c)
{
    const struct dr_request *r = p->request;
    const bool has_age = r->age != NULL && r->age->has_limit;
    const bool is_proven = r->earlier_items > 0 && !reads_other_rows(r);
    if (r->whole_collection || r->irreversible || c->selected == DR_EXTENT_UNKNOWN) {
        return r->whole_collection;
    }
    const bool is_usual =
        c->rows_total <= FEW_ITEMS || c->rows_total <= r->earlier_items * GROWTH_MAX;
    if (c->rows_total <= DR_SMALL_ITEMS_MAX) {
        return has_age || (is_proven && (is_usual || reads_clock(r)));
    }
    return is_proven && is_usual && selects_by_time(r) && c->selected == DR_EXTENT_COUNTED;
}

bool dr_plan_accept_all(const struct dr_plan *p, const struct dr_collection *c)
{
    const bool may = dr_plan_may_take_all(p, c);
    if (may && !p->request->whole_collection) {
        dr_warn(p->warnings,
                c->rows_total > DR_SMALL_ITEMS_MAX || !selects_by_time(p->request)
                    ? DR_WARN_DATA_AT_RISK
                    : DR_WARN_TAKES_ALL,
                "this selects everything in %s; check that nothing there should stay", c->name);
    }
    return may;
}
