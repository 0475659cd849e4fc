/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the strategy for one collection, and explains the choice.
 *
 * A filtered collection takes the first that fits: chunks by a term on the shard key, an index, the
 * temporary index the job asked for, a full scan. A full scan needs "allow_scan". Pure: reads the
 * survey, allocates from the plan's arena. */
#include "jobs/purge/plan_private.h"

#include <inttypes.h>
#include <string.h>
#include <xxhash.h>

#include "data/consent.h"
#include "data/warning.h"

static bool choose_chunks(struct dr_plan *p, struct dr_walk *w)
{
    const struct dr_collection *c = w->part.surveyed;
    bool is_hashed = c->sharding == DR_SHARDED_HASHED;
    uint32_t bit = is_hashed ? DR_CAN_SHARD_HASHED : DR_CAN_SHARD_RANGE;
    if (c->sharding == DR_UNSHARDED || c->key_count == 0 || (is_hashed && c->key_count != 1) ||
        (p->can & bit) == 0 || !dr_purge_prune(p, w)) {
        return false;
    }
    const char *why = dr_plan_text(p,
                                   "the filter names %s shard key field %s: %" PRIu64 " of %" PRIu64
                                   " chunks can hold matches",
                                   is_hashed ? "values of the hashed" : "the leading", c->key[0],
                                   w->count, c->chunk_count);
    dr_walk_choose(p, w, is_hashed ? DR_BY_CHUNK_HASHED : DR_BY_CHUNK_RANGE,
                   is_hashed ? DR_BY_SHARD_HASHED : DR_BY_SHARD_RANGE, why);
    if (w->count == 0) {
        dr_warn(w->part.warnings, DR_WARN_SKIPPED,
                "no chunk can hold a match: there is nothing to do");
    }
    return true;
}

/* How narrow a term is: 3 eq, 2 in, 1 a range, 0 of no use to an index. */
static int rank_term(const struct dr_term *t)
{
    switch (t->op) {
    case DR_F_EQ:
        return 3;
    case DR_F_IN:
        return 2;
    case DR_F_LT:
    case DR_F_LE:
    case DR_F_GT:
    case DR_F_GE:
        return 1;
    case DR_F_NE:
    case DR_F_IS_NULL:
    case DR_F_NOT_NULL:
        return 0;
    }
    return 0;
}

static int rank_field(const struct dr_filter *f, const char *field)
{
    int best = 0;
    for (uint32_t i = 0; i < f->term_count; i++) {
        int rank = strcmp(f->term[i].field, field) == 0 ? rank_term(&f->term[i]) : 0;
        best = rank > best ? rank : best;
    }
    return best;
}

static uint32_t count_leading_eq(const struct dr_filter *f, const struct dr_index *x)
{
    uint32_t count = 0;
    while (count < x->field_count && rank_field(f, x->field[count]) == 3) {
        count++;
    }
    return count;
}

static bool is_better_index(const struct dr_filter *f, const struct dr_index *x,
                            const struct dr_index *than)
{
    if (than == nullptr) {
        return true;
    }
    bool names_values = rank_field(f, x->field[0]) > 1;
    if (names_values != (rank_field(f, than->field[0]) > 1)) {
        return names_values; /* a range may be wide, even that of a unique index */
    }
    if (x->is_unique != than->is_unique) {
        return x->is_unique;
    }
    uint32_t matched = count_leading_eq(f, x);
    uint32_t other = count_leading_eq(f, than);
    return matched != other ? matched > other : strcmp(x->name, than->name) < 0;
}

static const struct dr_index *best_index(const struct dr_collection *c, const struct dr_filter *f)
{
    const struct dr_index *best = nullptr;
    for (uint32_t i = 0; i < c->index_count; i++) {
        const struct dr_index *x = &c->index[i];
        bool is_fit = !x->is_partial && x->field_count > 0 && rank_field(f, x->field[0]) > 0;
        if (is_fit && is_better_index(f, x, best)) {
            best = x;
        }
    }
    return best;
}

static const char *best_field(const struct dr_filter *f)
{
    const char *best = nullptr;
    int best_rank = 0;
    for (uint32_t i = 0; i < f->term_count; i++) {
        int rank = rank_term(&f->term[i]);
        if (rank > best_rank) {
            best_rank = rank;
            best = f->term[i].field;
        }
    }
    return best;
}

/* drover_tmp_<collection>_<hash>: readable, free of anything that needs quoting, and the same in
 * every plan, so that a leftover is found again instead of doubled. */
static const char *temp_index_name(struct dr_plan *p, const char *collection, const char *field)
{
    char readable[49];
    size_t length = 0;
    for (const char *at = collection; *at != '\0' && length + 1 < sizeof readable; at++) {
        bool is_plain =
            (*at >= 'a' && *at <= 'z') || (*at >= 'A' && *at <= 'Z') || (*at >= '0' && *at <= '9');
        readable[length++] = is_plain ? *at : '_';
    }
    readable[length] = '\0';
    uint64_t hash = XXH64(field, strlen(field), XXH64(collection, strlen(collection), 0));
    return dr_plan_text(p, "drover_tmp_%s_%016" PRIx64, readable, hash);
}

static enum dr_code choose_temp_index(struct dr_plan *p, struct dr_walk *w, const char *field,
                                      struct dr_err *err)
{
    const struct dr_collection *c = w->part.surveyed;
    if (c->table == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "%s: the store does not report the table's name, so no temporary index can "
                       "be made; use ‹allow_scan› instead of ‹temp_index›",
                       c->name);
    }
    const char *name = temp_index_name(p, c->name, field);
    const char *why =
        dr_plan_text(p, "temporary index on (%s), made and removed by this plan", field);
    const struct dr_store_command create = {.action = DR_DO_CREATE_INDEX,
                                            .schema = c->schema,
                                            .table = c->table,
                                            .index = name,
                                            .column = field};
    const struct dr_store_command drop = {
        .action = DR_DO_DROP_INDEX, .schema = c->schema, .table = c->table, .index = name};
    w->temporary[w->temporary_count++] = (struct dr_temporary){
        .make = dr_plan_command_text(p, &create),
        .remove = dr_plan_command_text(p, &drop),
        .make_title = "create temporary index on",
        .remove_title = "drop temporary index on",
    };
    w->range.index = name;
    dr_walk_choose(p, w, DR_BY_INDEXED, DR_BY_INDEX, why);
    dr_warn(w->part.warnings, DR_WARN_SLOW, "making the temporary index reads every row once: low");
    return DR_OK;
}

static enum dr_code choose_scan(struct dr_plan *p, struct dr_walk *w, const char *field,
                                struct dr_err *err)
{
    const struct dr_collection *c = w->part.surveyed;
    bool is_broadcast = c->sharding != DR_UNSHARDED && w->count > 1;
    enum dr_strategy strategy = is_broadcast ? DR_BY_BROADCAST : DR_BY_FULL_SCAN;
    if ((p->can & DR_CAN_SCAN) == 0) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: this store cannot read a whole collection",
                       c->name);
    }
    if (!p->request->allow_scan) {
        char rows[32];
        const char *on = field == nullptr ? w->range.filter->term[0].field : field;
        return DR_REFUSE_WITHOUT(
            DR_CONSENT_SCAN, err,
            "%s: neither shard key nor index fits the filter, so a %s would read all %s rows on "
            "%" PRIu64 " node%s. Set ‹allow_scan›: true to accept that, or create "
            "an index on %s, or set ‹temp_index›: true",
            c->name, dr_strategy_name(strategy), dr_human_count(c->rows_total, rows, sizeof rows),
            w->count, w->count == 1 ? "" : "s", on);
    }
    const char *why =
        is_broadcast
            ? dr_plan_text(p,
                           "neither shard key nor index fits the filter: asks %" PRIu64
                           " nodes and reads every row",
                           w->count)
            : dr_plan_text(p, "no index fits the filter: reads every row on %s", c->chunk[0].node);
    dr_walk_choose(p, w, strategy, DR_BY_SCAN, why);
    return DR_OK;
}

enum dr_code dr_purge_choose(struct dr_plan *p, struct dr_walk *w, struct dr_err *err)
{
    const struct dr_collection *c = w->part.surveyed;
    const struct dr_filter *filter = w->range.filter;
    bool wants_temp_index = dr_purge_of(p->request)->temp_index;
    if (c->chunk_count == 0) {
        dr_walk_skip(p, w, "the layout has no chunks for it");
        return DR_OK;
    }
    DR_TRY(dr_walk_check_chunks(p, w, err));
    if (choose_chunks(p, w)) {
        return DR_OK;
    }
    w->count = dr_walk_nodes(p, c, &w->chunk);
    const struct dr_index *x = (p->can & DR_CAN_INDEX) != 0 ? best_index(c, filter) : nullptr;
    if (x != nullptr) {
        w->range.index = x->name;
        dr_walk_choose(p, w, DR_BY_INDEXED, DR_BY_INDEX,
                       dr_plan_text(p, "index %s (%s) fits the filter: one step per node", x->name,
                                    dr_walk_fields_text(p, x->field_count, x->field)));
        return DR_OK;
    }
    if (c->serving_index != nullptr) {
        w->range.index = c->serving_index;
        dr_walk_choose(p, w, DR_BY_INDEXED, DR_BY_INDEX,
                       dr_plan_text(p, "index %s finds the keys of the rows", c->serving_index));
        return DR_OK;
    }
    const char *field = best_field(filter);
    const uint32_t bits = DR_CAN_INDEX | DR_CAN_TEMP_INDEX | DR_CAN_COMMAND;
    if (wants_temp_index && field != nullptr && (p->can & bits) == bits) {
        return choose_temp_index(p, w, field, err);
    }
    if (wants_temp_index && !p->request->allow_scan) {
        const enum dr_code rc = dr_fail(
            err, field == nullptr ? DR_REFUSED : DR_UNSUPPORTED,
            field == nullptr ? "%s: no index can serve this filter (eq, in, lt, le, gt or ge on a "
                               "field is needed); set ‹allow_scan›: true to read every row"
                             : "%s: this store cannot make a temporary index; set ‹allow_scan›: "
                               "true to read every row",
            c->name);
        return dr_needs_consent(err, DR_CONSENT_SCAN, rc);
    }
    return choose_scan(p, w, field, err);
}
