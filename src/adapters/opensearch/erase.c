/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes the versions that were read, and rehearses that and its undo. */
#include "adapters/opensearch/opensearch_private.h"
#include "base/redact.h"
#include "data/consent.h"
#include "data/decision.h"

constexpr int REHEARSED_MAX = 50;

/* In a new index of the same name, ids and sequence numbers repeat. */
static enum dr_code check_group(const struct search_group *g, const struct dr_range *range)
{
    json_t *listed = nullptr;
    EACH_DOCUMENT (d, g) {
        FAIL_IF(d->id.at == nullptr, g->store, DR_CORRUPT, "an item of %s is damaged", g->index);
    }
    DR_TRY(search_allow(g->store, DR_NOT_FOUND, search_list(g->store, g->index, &listed)));
    const char *uuid = dr_json_text_at(json_object_get(listed, g->index), "settings/index.uuid");
    return listed == nullptr ? DR_OK : search_check_uuid(g->store, range, uuid);
}

/* DR_REFUSED if the server rejects a document for what it is. */
static enum dr_code write_all(const struct search_group *g, enum search_action action)
{
    DR_TRY(search_write(g, action));
    EACH_DOCUMENT (d, g) {
        FAIL_IF(d->error != nullptr, g->store, DR_REFUSED, "the server answered %s", d->error);
    }
    return DR_OK;
}

/* After a failover the server repeats a request by itself, and then reports its own deletions as
 * conflicts. So if it has deleted nothing, the absent documents are not marked as having stayed:
 * their frame remains in doubt, and a rollback restores them. */
enum dr_code search_store_erase(void *impl, const struct dr_range *range,
                                const struct dr_batch *batch, struct dr_tally *tally,
                                struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    const struct search_group g = search_read_batch(s, search_index_of(range), batch);
    tally->is_undone = true;
    DR_TRY(check_group(&g, range));
    tally->is_undone = false;
    const enum dr_code rc = write_all(&g, SEARCH_DELETE);
    EACH_DOCUMENT (d, &g) {
        tally->erased += d->status == SEARCH_DONE;
    }
    DR_TRY(rc != DR_OK ? rc : search_look_up(&g, SEARCH_CONFLICT, false));
    EACH_DOCUMENT (d, &g) {
        tally->changed += d->is_found;
        tally->absent += d->status != SEARCH_DONE && !d->is_found;
        batch->item[d - g.first].has_stayed =
            d->is_found || (d->status != SEARCH_DONE && tally->erased > 0);
    }
    return DR_OK;
}

enum dr_code search_store_probe(void *impl, const struct dr_range *range,
                                const struct dr_batch *batch, struct dr_tally *tally,
                                struct dr_err *err)
{
    DR_AUTO(call) struct search_store *s = search_begin(impl, err);
    const struct search_group g = search_read_batch(s, search_index_of(range), batch);
    DR_TRY(check_group(&g, range));
    DR_TRY(search_look_up(&g, SEARCH_PENDING, false));
    EACH_DOCUMENT (d, &g) {
        batch->item[d - g.first].has_stayed = d->is_found;
        *(d->has_same_version ? &tally->same : d->is_found ? &tally->changed : &tally->absent) += 1;
    }
    return DR_OK;
}

static bool is_unlocked(const struct search_store *s, const char *index)
{
    const json_t *planned = json_object_get(dr_json_at(s->job, "planned/indices"), index);
    return json_object_get(planned, "lock") != nullptr;
}

/* The server checks privileges, blocks and the mapping before it looks at a condition. So writes
 * whose condition cannot hold test all of those, and change nothing. An update is refused to a
 * login that sees only some fields, whose archive would lack the others. */
static enum dr_code rehearse(struct search_store *s, const char *index,
                             const struct dr_batch *batch, bool is_dropped)
{
    enum dr_code result = DR_OK;
    if (is_dropped ||
        is_unlocked(s,
                    index)) { /* an unknown setting tests the privilege, and changes nothing too */
        result = search_ask(s, "PUT /@/_settings", index, search_json(s, "{'drover': 0}"), nullptr);
        DR_TRY(result == DR_DENIED ? result : DR_OK);
    }
    for (enum search_action a = SEARCH_TRY_DELETE + is_dropped; a <= SEARCH_TRY_UPDATE; a++) {
        const struct search_group g = search_read_batch(s, index, batch);
        result = write_all(&g, a);
        if (a == SEARCH_TRY_UPDATE &&
            (result == DR_REFUSED || result == DR_UNKNOWN || result == DR_INPUT)) {
            dr_wrap(s->err, "field-level security may hide parts of them from this login");
            return DR_REFUSED;
        }
        DR_TRY(result == DR_READONLY || result == DR_FULL ? DR_OK : result);
    }
    return result;
}

enum dr_code search_store_check_undo(void *impl, const struct dr_range *range,
                                     struct dr_undo_check *check, struct dr_err *err)
{
    const struct dr_budget budget = {REHEARSED_MAX, UINT64_MAX, .with_values = true,
                                     .is_sample = true};
    const char *index = search_index_of(range);
    DR_AUTO(batch) struct dr_batch *batch = nullptr;
    struct dr_err why = {};
    if (check->is_erased) {
        return DR_OK;
    }
    DR_TRY(dr_batch_create(&batch, err));
    DR_TRY(search_store_scan(impl, range, &budget, &(struct dr_cursor){}, batch, err));
    DR_AUTO(call) struct search_store *s = search_begin(impl, &why);
    const enum dr_code rc = rehearse(s, index, batch, check->is_recreated);
    check->rehearsed = rc == DR_OK ? batch->count : 0;
    if (check->rehearsed == 0) {
        dr_copy_text(check->obstacle, sizeof check->obstacle,
                     rc == DR_OK ? "no document is selected now" : why.msg);
    }
    if (rc == DR_REFUSED && !dr_json_get_flag(s->job, "allow_misfits")) {
        (void)DR_REFUSE_WITHOUT(DR_CONSENT_MISFITS, err,
                                "the documents of %s might not come back: %s; set "
                                "‹allow_misfits›: true to delete them anyway",
                                index, why.msg);
        return dr_withhold_from(err, &why.withheld, DR_REFUSED);
    }
    if (rc == DR_DENIED && !json_is_true(dr_json_at(s->job, "planned/is_dry_run"))) {
        return dr_fail_from(err, rc, &why, "%s: %s", index, why.msg);
    }
    const bool may_be_blocked = check->is_recreated || is_unlocked(s, index);
    const bool is_expected =
        rc == DR_OK || (may_be_blocked && (rc == DR_READONLY || rc == DR_FULL));
    if (rc == DR_REFUSED) {
        dr_report_permitted(check->warnings, DR_LOSS_INCOMPLETE_UNDO, "allow_misfits",
                            "the trial of the undo failed: %s", why.msg);
    } else if (!is_expected) {
        dr_warn(check->warnings, rc == DR_DENIED ? DR_WARN_MISSING_PRIVILEGE : DR_WARN_NOT_CHECKED,
                "the trial of the undo failed: %s", why.msg);
    }
    return DR_OK;
}
