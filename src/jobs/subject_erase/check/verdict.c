/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an erasure is verified, and says why not. Pure. */
#include "jobs/subject_erase/check/verdict.h"

#include <inttypes.h>

#include "engine/tier/tier.h"

static const char *doubt_of_kept(const struct subject_findings *f)
{
    if (f->held > 0) {
        return "NOT COMPLETE. What is listed as held or kept still identifies the person. The "
               "erasure stays open until the held items are erased.";
    }
    if (f->kept_identifiers > 0) {
        return "Erased, except what is listed as kept, which still identifies the person.";
    }
    return "Erased, except what is listed as kept, which still holds the person's email.";
}

/* Why the certificate cannot say that the people are gone, or NULL. The first reason counts. */
static const char *doubt_of(const struct subject_findings *f)
{
    const struct {
        uint64_t count;
        const char *text;
    } doubts[] = {
        {!f->is_complete, "NOT VERIFIED. Some steps have left no result."},
        {f->remaining, "NOT VERIFIED. Rows remain, because other rows refer to them."},
        {f->refused_lines,
         "NOT VERIFIED. Some lines of the request were refused, because their identifiers lead to "
         "two people. Nothing was erased for those lines."},
        {f->open_links,
         "NOT VERIFIED. Rows stay because of open links: one has no decision, or its rows keep a "
         "row of the person from being deleted. Settle them in the map, and erase again."},
        {f->doubted,
         "NOT VERIFIED. Items that were held may remain, because they were not found again, or "
         "seem to be somebody else's now."},
        {f->left_parents,
         "NOT VERIFIED. Rows stay that look personal, and that were tied only to the person's "
         "rows. Add their tables to the map or to \"not_personal\", and erase again."},
        {f->left_copies,
         "NOT VERIFIED. The other copy of a resharded collection still has the person's points. "
         "Finish the reshard or roll it back, or delete that copy if the reshard was stopped, and "
         "erase again."},
        {f->unreviewed,
         "NOT VERIFIED. The map, or columns that touch the person, changed after the review. "
         "Correct the map or list them under \"not_personal\", run drover subject review, "
         "and erase again."},
        {f->repeated,
         "NOT VERIFIED. Other columns repeat values that were masked. Mask them too or "
         "list them under \"not_personal\", and erase again."},
        {f->tier_files, DR_TIER_DOUBT},
        {f->stray_columns,
         "NOT VERIFIED. A search afterwards still found the person's values. Unless those items "
         "are somebody else's, add their columns to the map, give the person's id and earlier "
         "addresses "
         "too, or refresh their materialized view, and erase again."},
        {f->unsearched,
         "NOT VERIFIED EVERYWHERE. Some tables could not be searched afterwards, or wait for a "
         "review of the map."},
        {f->sampled,
         "NOT VERIFIED EVERYWHERE. The free text of some tables was not searched in full. If it "
         "cannot name people, list those tables or columns under \"not_personal\"."},
        {f->unsearched_places,
         "NOT VERIFIED EVERYWHERE. Some places need an identity that the request lacked. The "
         "others were erased, and a second search found nothing more in them."},
        {f->undecided,
         "NOT VERIFIED. Items stay that also belong to somebody else. Give their places "
         "\"shared\" in the map, and erase again."},
        {f->kept_addresses + f->kept_identifiers, doubt_of_kept(f)},
    };
    for (size_t i = 0; i < sizeof doubts / sizeof doubts[0]; i++) {
        if (doubts[i].count > 0) {
            return doubts[i].text;
        }
    }
    return nullptr;
}

static const char *result_of_verified(const struct subject_findings *f)
{
    if (f->held > 0) {
        return "Verified, except for items under a legal hold. The erasure stays open for them.";
    }
    if (f->unmasked > 0) {
        return "Verified, except what is listed as kept or unmasked. Nobody has reviewed whether "
               "the unmasked columns are personal.";
    }
    if (f->excused > 0) {
        return "Verified, except what is listed as kept, and free text that the map calls not "
               "personal.";
    }
    if (f->items == 0) {
        return "Verified. Two searches found nothing to erase in any place of the map.";
    }
    return "Verified. A second search found nothing more in any place of the map, except what is "
           "listed as kept.";
}

bool subject_judge(const struct subject_findings *f, struct dr_str *result)
{
    const char *doubt = doubt_of(f);
    if (f->people_missing > 0 && f->people_missing == f->people) {
        dr_str_add(result, "NOBODY WAS FOUND in the stores by these identifiers. ");
    } else if (f->people_missing > 0) {
        dr_str_addf(result,
                    "NOT EVERYBODY WAS FOUND in the stores: %" PRIu64 " of %" PRIu64
                    " are missing. ",
                    f->people_missing, f->people);
    }
    dr_str_add(result, doubt != nullptr ? doubt : result_of_verified(f));
    return doubt == nullptr;
}
