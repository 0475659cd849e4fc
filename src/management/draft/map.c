/* SPDX-License-Identifier: Apache-2.0 */
/* Drafts a subject map. Any thread.
 *
 * A schema does not say what a link means, so the draft only proposes, and asks:
 *
 *     map_people.c      chooses the table of people
 *     map_candidates.c  lists the foreign keys, and the columns whose names suggest a link
 *     map_proposals.c   grows the map from the table of people, with a meaning for each link
 *     map_questions.c   puts the doubtful links that are alike into one question
 *     map_write.c       writes the links, and map_places.c the places
 *
 * A proposal must do no harm if it is accepted unread. Where either meaning could lose somebody
 * else's rows or leave the person's, the link stays undecided. An answer may lead to further
 * tables, so the proposals are made anew after each. */
#include "base/named.h"
#include "management/draft/map_private.h"

constexpr size_t BLOCK_BYTES = 16 * 1024;

/* Only the links that touch the person's rows are measured, and what is found may touch more. */
static enum dr_code propose_with_evidence(struct drafter *d, struct dr_err *err)
{
    for (bool is_any = true; is_any;) {
        draft_propose(d);
        DR_TRY(draft_measure_touched(d, &is_any, err));
    }
    return DR_OK;
}

static bool has_people(const struct drafter *d)
{
    for (size_t i = 0; i < d->count; i++) {
        if (d->candidate[i].is_touched) {
            return true;
        }
    }
    return d->people != nullptr;
}

static enum dr_code draft(struct drafter *d, const struct dr_draft_asker *asker, struct dr_str *out,
                          struct dr_err *err)
{
    DR_TRY(draft_find_people(d, err));
    draft_find_candidates(d);
    DR_TRY(propose_with_evidence(d, err));
    if (!has_people(d)) {
        return dr_fail(
            err, DR_NOT_FOUND,
            "no table is called like users or customers, and none has an email or a "
            "user_id; name the table of people with --people TABLE (docs/guides/erasure.md)");
    }
    for (bool has_asked = asker != nullptr; has_asked;) {
        DR_TRY(draft_ask_next(d, asker, &has_asked, err));
        DR_TRY(propose_with_evidence(d, err));
    }
    draft_write_map(d, out);
    return DR_OK;
}

enum dr_code dr_draft_map(const struct dr_draft_source *source, const struct dr_draft_asker *asker,
                          struct dr_str *out, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    DR_AUTO(json) json_t *outline = nullptr, *roots = json_array(), *owned = json_array();
    DR_AUTO(json) json_t *misfits = json_array();
    DR_TRY(draft_read(source, false, &outline, err));
    struct drafter d = {.source = source,
                        .arena = arena,
                        .outline = outline,
                        .tables = json_object_get(outline, "tables"),
                        .store = dr_named_is_name(source->url) ? source->url : "db",
                        .people_roots = roots,
                        .owned = owned,
                        .misfits = misfits};
    const enum dr_code rc = draft(&d, asker, out, err);
    dr_guess_index_fini(&d.index);
    return rc;
}
