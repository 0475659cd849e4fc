/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the store whether the undo that a plan promises can be kept, and adds its answers to the
 * plan. Runs on the planning thread. */
#include "engine/job/promise.h"

#include <inttypes.h>
#include <string.h>

#include "archive/remote/remote.h"
#include "data/decision.h"
#include "engine/encryption/encryption.h"
#include "engine/plan/builder.h"
#include "engine/request/slices.h"
#include "engine/store_purge.h"
#include "store/description.h"

constexpr int REHEARSED_PARTS_MAX = 25; /* a tenant may have hundreds of tables */

struct rehearsals {
    uint32_t asked, done;
    uint64_t items;
    const char *obstacle; /* the first one, with its collection */
};

/* Why the store has rehearsed nothing. */
static const char *name_obstacle(const struct dr_undo_check *check)
{
    if (check->obstacle[0] != '\0') {
        return check->obstacle;
    }
    return check->may_rehearse ? "drover has no trial for this store"
                               : "the trial is limited to the first tables";
}

static void note_untested(struct dr_plan *p, const struct dr_plan_part *part, const char *why)
{
    const bool is_idle = part->is_estimate_known && part->estimated == 0;
    if (p->part_count == 1) {
        dr_plan_mark_untested(p, why);
    } else if (!is_idle) {
        dr_plan_mark_untested(p, dr_plan_text(p, "%s: %s", part->collection, why));
    }
}

/* The first slice has been checked, and only that one is rehearsed. May set check->misfit. */
static enum dr_code check_later_slices(const struct dr_plan *p, struct dr_store *store,
                                       struct dr_range range, struct dr_undo_check *check,
                                       struct dr_err *err)
{
    for (uint64_t n = 1; n < dr_spool_count(p->request->slices); n++) {
        struct dr_undo_check later = {.warnings = check->warnings};
        DR_AUTO(free) char *spec = nullptr;
        DR_TRY(dr_slices_spec(p->request, n, &spec, err));
        range.spec = spec;
        DR_TRY(dr_store_check_undo(store, &range, &later, err));
        if (later.misfit[0] != '\0') {
            dr_copy_text(check->misfit, sizeof check->misfit, later.misfit);
        }
    }
    return DR_OK;
}

static enum dr_code check_part(struct dr_plan *p, struct dr_store *store, const char *request,
                               struct dr_plan_part *part, struct rehearsals *r, struct dr_err *err)
{
    struct dr_range range = *part->first_range;
    struct dr_undo_check check = {.is_recreated = part->is_dropped,
                                  .warnings = part->warnings,
                                  .examples = json_object_get(p->extra, "examples"),
                                  .is_first = p->part_count == 1 && !p->request->is_preview,
                                  .has_consent = !p->request->assumes_consent,
                                  .may_rehearse =
                                      !p->request->is_rehearsed && r->asked < REHEARSED_PARTS_MAX};
    if (p->request->no_rehearsal != nullptr) {
        check.may_rehearse = false;
        dr_copy_text(check.obstacle, sizeof check.obstacle, p->request->no_rehearsal);
    }
    range.spec = range.is_spec_of_request ? request : range.spec;
    DR_TRY(dr_store_check_undo(store, &range, &check, err));
    if (check.tests_items && range.is_spec_of_request) {
        DR_TRY(check_later_slices(p, store, range, &check, err));
    }
    if (check.misfit[0] != '\0') {
        dr_report_permitted(p->warnings, DR_LOSS_INCOMPLETE_UNDO, "allow_misfits",
                            "rows of %s will be rejected in a rollback: %s", part->collection,
                            check.misfit);
    }
    if (check.rehearsed == 0 && check.obstacle[0] != '\0' && r->obstacle == nullptr) {
        r->obstacle = dr_plan_text(p, "%s: %s", part->collection, check.obstacle);
    }
    if (check.rehearsed == 0 || check.obstacle[0] != '\0') {
        note_untested(p, part, name_obstacle(&check));
    }
    if (check.used_numbers[0] != '\0') {
        dr_plan_tell_used_numbers(p, check.used_numbers);
    }
    part->rehearsed = check.rehearsed;
    r->asked++;
    r->done += check.rehearsed > 0;
    r->items += check.rehearsed;
    return DR_OK;
}

static void tell_rehearsals(struct dr_plan *p, const struct rehearsals *r)
{
    if (r->done == 0) {
        if (r->obstacle != nullptr) {
            dr_plan_add_scope(p, "rehearsal", "none (%s)", r->obstacle);
        }
        return;
    }
    const struct dr_store_description *store = dr_store_describe(p->request->store_url);
    if (store != nullptr && store->purge != nullptr && store->purge->rehearsal != nullptr) {
        dr_plan_add_scope(p, "rehearsal", "%s", store->purge->rehearsal);
        return;
    }
    const struct dr_nouns *nouns = dr_nouns_of(p->request->store_url);
    const int noun_bytes = (int)strlen(nouns->items) - (r->items == 1); /* without its "s" */
    const char *share = r->asked == 1 ? ""
                                      : dr_plan_text(p, " of %" PRIu32 " of %" PRIu32 " %ss",
                                                     r->done, r->asked, nouns->collection);
    dr_plan_add_scope(p, "rehearsal",
                      "tried on %" PRIu64 " %.*s%s: %s, restored and compared in a "
                      "transaction that was rolled back%s%s",
                      r->items, noun_bytes, nouns->items, share,
                      p->request->mask != nullptr ? p->request->kind->say.done : "deleted",
                      r->obstacle == nullptr ? "" : "; not on ",
                      r->obstacle == nullptr ? "" : r->obstacle);
}

/* A runner that erases keeps its journal in the archive, even if it keeps no rows there. */
static enum dr_code needs_archive(const struct dr_plan *p, bool *is_out, struct dr_err *err)
{
    *is_out = (!dr_plan_is_irreversible(p) && p->request->archive_days > 0) ||
              p->request->erasure != nullptr;
    if (*is_out || p->request->kind->runner == nullptr) {
        return DR_OK;
    }
    return dr_plan_has_erase_step(p, is_out, err);
}

static enum dr_code guard_plain(struct dr_plan *p, struct dr_err *err)
{
    bool has_rows = p->holds_rows;
    DR_TRY(has_rows ? DR_OK : dr_plan_has_erase_step(p, &has_rows, err));
    const bool has_own_key = p->request->erasure != nullptr;
    const bool only_restores =
        p->request->source_op != 0 && !dr_json_get_flag(p->request->json, "overwrite");
    if (has_rows && !has_own_key && !only_restores && !dr_plan_is_irreversible(p) &&
        !dr_keyring_settings().is_off) {
        dr_require_decision(p->warnings, DR_LOSS_DATA_AT_RISK, "plain-archive", nullptr,
                            "whoever can read the bucket could read the archived rows; to encrypt "
                            "them: drover key create FILE");
    }
    return DR_OK;
}

enum dr_code dr_promise_bucket(struct dr_queue *q, struct dr_plan *p, const char *url,
                               const char **url_out, struct dr_err *err)
{
    bool is_needed = false;
    bool is_encrypted = false;
    DR_TRY(needs_archive(p, &is_needed, err));
    DR_TRY(dr_encryption_decide(q, p, &is_encrypted, err));
    if (!is_needed && !is_encrypted) {
        return DR_OK;
    }
    DR_TRY(is_encrypted ? DR_OK : guard_plain(p, err));
    *url_out = url;
    dr_plan_add_scope(p, "bucket", "%s", url);
    return dr_remote_check(url, err);
}

enum dr_code dr_promise_check(struct dr_plan *p, struct dr_store *store, struct dr_err *err)
{
    struct rehearsals r = {};
    if (store == nullptr || p->request->irreversible) {
        return DR_OK;
    }
    DR_AUTO(free) char *request = nullptr;
    enum dr_code rc =
        p->request->kind->needs_spec ? dr_slices_spec(p->request, 0, &request, err) : DR_OK;
    for (uint32_t i = 0; rc == DR_OK && i < p->part_count; i++) {
        if (p->part[i]->first_range != nullptr) {
            rc = check_part(p, store, request, p->part[i], &r, err);
        } else if (p->part[i]->steps > 0) {
            const char *why = p->part[i]->untested;
            note_untested(p, p->part[i], why != nullptr ? why : "these steps cannot be tried");
        }
    }
    tell_rehearsals(p, &r);
    return rc == DR_OK && p->has_failed ? dr_fail_text(err) : rc;
}
