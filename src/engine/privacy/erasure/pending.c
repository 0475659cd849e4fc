/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the mentions that an open erasure has yet to clear. They go with the person's row, so while
 * that exists, an archived row keeps its mention as a live one does. The erasure clears it later,
 * and can undo that. No state; any thread. */
#include "base/words.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/queue/children.h"
#include "engine/queue/recount.h"

/* Whether `people` gives the keys that `mention` compares. */
static bool is_mentioned(const struct erasure_place *people, const struct erasure_place *mention)
{
    const char *name = erasure_text(people->gives, people->key);
    if (name == nullptr || !people->is_person || people->action != ERASURE_DELETE) {
        return false;
    }
    DR_AUTO(free) char *template = dr_asprintf("{%s}", name);
    DR_EACH_FIELD (f, mention->match) {
        if (dr_is_same_text(f->text, template)) {
            return true;
        }
    }
    return false;
}

static bool may_have_erased(struct dr_queue *q, const struct dr_op *part)
{
    const bool is_under_way = part->started_at != 0 && part->ended_at == 0;
    return part->status != DR_O_ROLLED_BACK &&
           (part->items_done > 0 || is_under_way || dr_queue_lacks_last_batch(q, part));
}

/* Sets is_pending of the mentions of those people. */
static void mark_mentions(struct tombstones *m, const struct erasure_place *people, bool is_pending)
{
    DR_EACH_PLACE (place, m->places) {
        if (place->action == ERASURE_CLEAR && is_mentioned(people, place)) {
            place->is_pending = is_pending;
        }
    }
}

enum dr_code erasure_mark_pending(struct dr_queue *q, struct tombstones *m, struct dr_err *err)
{
    struct dr_op op, part;
    DR_TRY(dr_queue_op(q, m->stored.record.op_id, &op, err));
    bool has_begun = op.ended_at != 0;
    DR_EACH_PLACE (people, m->places) {
        mark_mentions(m, people, true);
    }
    DR_TRY(dr_queue_next_child(q, op.id, 0, 0, &part, err));
    while (part.id != 0) {
        const bool has_erased = may_have_erased(q, &part);
        has_begun |= has_erased;
        DR_EACH_PLACE (people, m->places) {
            if (has_erased && erasure_place_is_named(people, part.target)) {
                mark_mentions(m, people, false);
            }
        }
        DR_TRY(dr_queue_next_child(q, op.id, 0, part.id, &part, err));
    }
    DR_EACH_PLACE (place, m->places) { /* a place's own mask does not wait for the person's row */
        place->is_pending &= !(place->is_lookup && has_begun);
    }
    return DR_OK;
}

bool erasure_is_mention_pending(const struct erasure_item *item, const struct tombstones *m,
                                const struct erasure_place *place)
{
    char hash[DR_KEYED_HASH_BYTES];
    bool is_live = false;
    DR_JSON_MEMBERS (name, key, place->is_pending ? item->fitting : nullptr) {
        (void)erasure_hash(m->stored.key, json_string_value(key), json_string_length(key), hash);
        is_live |= erasure_sets_have(&m->bound, name, hash);
    }
    return is_live;
}
