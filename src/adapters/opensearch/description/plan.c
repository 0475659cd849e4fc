/* SPDX-License-Identifier: Apache-2.0 */
/* Plans a purge: a step for each shard that has selected documents, and one for each index that is
 * dropped. Pure.
 *
 * An index that must be unlocked first has stages of its own, after all others. So only one such
 * index is open or writable at a time:
 *
 *     unlock -> drop -> delete -> verify -> lock again
 *
 * The two commands undo each other, so a rollback passes through them too. */
#include "adapters/opensearch/description/plan.h"

#include "adapters/opensearch/opensearch.h"
#include "data/consent.h"
#include "data/decision.h"
#include "data/warning.h"

enum {
    STAGE_UNLOCK = -1,
    STAGE_LOCK = DR_STAGE_VERIFY + 1,
    STAGES = STAGE_LOCK - STAGE_UNLOCK + 1
};

static const json_t *entry_of(const struct dr_plan *p, const struct dr_collection *c)
{
    return json_object_get(dr_json_at(p->extra, "planned/indices"), dr_plan_short_name(p, c));
}

void search_narrow(const struct dr_request *r, const struct dr_collection *c, uint64_t k,
                   struct dr_range *range, struct dr_str *title)
{
    range->from = c->chunk[k].from;
    if (range->from.parts > 0) {
        dr_str_addf(title, " in shard %lld", (long long)range->from.part[0].i);
    }
}

/* An age covers old indices whole, so the guard looks at all of them together. */
static enum dr_code guard_job(struct dr_plan *p, struct dr_err *err)
{
    struct dr_collection all = {p->target, .rows_total = dr_json_get_count(p->extra, "total"),
                                .is_counted = true};
    json_t *query = json_object_get(p->request->json, "filter");
    bool has_closed = false;
    all.rows_matched = dr_json_get_count(p->extra, "staying");
    for (const struct dr_collection *c = p->survey->collection;
         c < p->survey->collection + p->survey->collection_count; c++) {
        all.rows_matched += c->rows_matched;
        all.rows_held += c->rows_held;
        has_closed |= !c->is_counted;
        if (c->chunk_count > 0 || c->create_text != nullptr) {
            p->total -= c->rows_total; /* its part adds that */
        }
    }
    p->total += all.rows_total;
    if (query != nullptr) {
        dr_plan_add_scope(p, "where", "%s", dr_plan_json_text(p, json_incref(query)));
    }
    if (!has_closed || all.rows_matched + all.rows_held < all.rows_total) {
        return dr_plan_guard_filter(p, &all, "document", err);
    }
    all.selected = DR_EXTENT_UNKNOWN;
    if (dr_plan_guard_filter(p, &all, "document", err) == DR_OK) {
        return DR_OK;
    }
    return DR_REFUSE_WITHOUT(DR_CONSENT_ALL, err,
                             "%s: every document may be selected, since no open index keeps any "
                             "and a closed one cannot be counted; set ‹whole_collection›: true if "
                             "that is intended",
                             p->target);
}

static enum dr_code tell_undo(struct dr_plan *p, const char *index, const json_t *planned,
                              struct dr_err *err)
{
    const char *loss = dr_json_get_text(planned, "loss"),
               *stream = dr_json_get_text(planned, "data_stream");
    if (dr_is_same_text(loss, DR_OPENSEARCH_NO_SOURCE)) {
        return dr_fail(
            err, DR_REFUSED,
            "%s has no _source to archive; set ‹irreversible›: true to delete without an undo",
            index);
    }
    if (loss != nullptr && !p->request->allow_misfits) {
        return DR_REFUSE_WITHOUT(DR_CONSENT_MISFITS, err,
                                 "a rollback could not restore %s exactly, because %s; set "
                                 "‹allow_misfits›: true to accept that",
                                 index, loss);
    }
    dr_report_permitted(loss != nullptr ? p->warnings : nullptr, DR_LOSS_INCOMPLETE_UNDO,
                        "allow_misfits", "documents of %s will not come back exactly, because %s",
                        p->target, loss);
    if (stream != nullptr && dr_json_get_flag(planned, "drops")) {
        dr_warn(p->warnings, DR_WARN_REMARK,
                "a rollback writes the documents of dropped indices to the newest index of %s, "
                "where retention starts again",
                stream);
    }
    dr_warn(dr_json_get_flag(planned, "external_versions") ? p->warnings : nullptr, DR_WARN_REMARK,
            "a rollback keeps the external versions, and may wait for index.gc_deletes");
    return DR_OK;
}

static void add_drop(struct dr_plan *p, struct dr_plan_part *part, struct dr_range range)
{
    struct dr_plan_step step = dr_walk_step(p, DR_STEP_ERASE, part->first_stage + DR_STAGE_PREPARE);
    const bool is_counted = part->surveyed->is_counted;
    const char *index = range.node;
    struct dr_step_texts texts = {};
    step.title = dr_plan_text(p, "drop index %s%s", index, is_counted ? "" : " if it is due");
    step.node = range.node = dr_plan_text(p, DR_OPENSEARCH_WHOLE "%s", index);
    step.estimated = part->estimated;
    step.is_estimate_known = is_counted;
    range.partition = part->surveyed->create_text;
    dr_walk_print_query(&step, &range, &texts);
    p->has_failed |= texts.has_failed;
    step.query = dr_plan_take_text(p, &texts.query);
    (void)dr_plan_add_steps(p, &(struct dr_step_source){.count = 1, .step = step, .part = part});
    if (is_counted) {
        dr_plan_add_scope(p, "drops", "%s (%s documents)", index,
                          dr_plan_count_text(p, part->estimated));
    } else {
        dr_plan_add_scope(p, "drops", "%s, if all its documents prove to be due", index);
    }
    part->is_dropped = true;
}

/* ---- locks ---- */

static const char *describe_command(const json_t *lock, bool is_on)
{
    if (!dr_json_get_flag(lock, "is_closed")) {
        return is_on ? "block writes to" : "lift the block of";
    }
    if (dr_json_get_length(lock, "blocks") == 0) {
        return is_on ? "close" : "open";
    }
    return is_on ? "block and close" : "open and unblock";
}

static const char *write_command(struct dr_plan *p, const struct dr_collection *c, bool is_on)
{
    const json_t *entry = entry_of(p, c);
    return dr_plan_json_text(p, dr_json_form(DR_OPENSEARCH_LOCK_FORM, dr_plan_short_name(p, c),
                                             dr_json_get_text(entry, "uuid"),
                                             json_object_get(entry, "lock"), is_on));
}

static void add_command(struct dr_plan *p, struct dr_plan_part *part, bool is_on)
{
    const struct dr_collection *c = part->surveyed;
    const int stage = is_on ? STAGE_LOCK : STAGE_UNLOCK;
    struct dr_plan_step step =
        dr_walk_step(p, DR_STEP_COMMAND, (uint32_t)((int)part->first_stage + stage));
    step.node = dr_plan_short_name(p, c);
    step.title = dr_plan_text(
        p, "%s %s", describe_command(json_object_get(entry_of(p, c), "lock"), is_on), step.node);
    step.query = write_command(p, c, is_on);
    if (!p->request->irreversible) {
        step.rollback_query = write_command(p, c, !is_on);
    }
    if (!is_on) {
        step.cleanup = write_command(p, c, true);
    }
    (void)dr_plan_add_steps(p, &(struct dr_step_source){.count = 1, .step = step, .part = part});
}

void search_finish_part(struct dr_plan *p, struct dr_plan_part *part)
{
    if (json_object_get(entry_of(p, part->surveyed), "lock") != nullptr) {
        add_command(p, part, true);
    }
}

enum dr_code search_plan_part(struct dr_plan *p, struct dr_plan_part *part, struct dr_err *err)
{
    const struct dr_collection *c = part->surveyed;
    const char *index = dr_plan_short_name(p, c);
    const json_t *planned = entry_of(p, c), *lock = json_object_get(planned, "lock");
    struct dr_range *range = dr_plan_alloc(p, sizeof *range);
    *range = (struct dr_range){index, c->name, DR_BY_SCAN, .is_spec_of_request = true};
    if (c == p->survey->collection) {
        DR_TRY(guard_job(p, err));
    }
    part->strategy = DR_BY_INDEXED;
    part->why = "scans each shard by sequence number";
    part->is_estimate_known = c->is_counted;
    if (lock != nullptr) {
        part->first_stage = STAGES * (uint32_t)(c - p->survey->collection + 1);
        add_command(p, part, false);
        dr_plan_add_scope(p, "unlocks", "%s %s, and afterwards %s it",
                          describe_command(lock, false), index, describe_command(lock, true));
    }
    if (c->create_text != nullptr) {
        add_drop(p, part, *range);
    }
    if (p->request->irreversible || (c->is_counted && c->rows_matched == 0)) {
        return DR_OK;
    }
    if (c->is_counted) {
        part->first_range = range;
    } else {
        part->untested = "the index is closed";
    }
    return tell_undo(p, index, planned, err);
}
